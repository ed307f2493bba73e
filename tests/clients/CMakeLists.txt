# Real clients against the server that SERVER_UNDER_TEST names: for CTest that is midge.
pkg_check_modules(LIBNATS REQUIRED IMPORTED_TARGET libnats)
set(peer_sources peer.c ${CMAKE_SOURCE_DIR}/tests/scenarios/process.c)
midge_warnings_for(test_libnats.c test_libnats_js.c test_libnats_keys.c peer.c)
foreach(name test_libnats test_libnats_js test_libnats_keys)
    add_executable(${name} ${name}.c ${peer_sources})
    target_include_directories(${name} PRIVATE ${CMAKE_SOURCE_DIR}/tests/unit ${CMAKE_SOURCE_DIR}/runtime/include)
    target_link_libraries(${name} PRIVATE PkgConfig::LIBNATS PkgConfig::CUNIT)
    set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
endforeach()

set(client_env SERVER_UNDER_TEST=${CMAKE_BINARY_DIR}/midge CERTS=${CMAKE_BINARY_DIR}/certs LOOPS=2)
add_test(NAME client_libnats COMMAND test_libnats WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
add_test(NAME client_libnats_js COMMAND test_libnats_js WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
add_test(NAME client_libnats_keys COMMAND test_libnats_keys WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
add_test(NAME client_js COMMAND node tests/clients/client.mjs WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
add_test(NAME client_js_backup COMMAND node tests/clients/backup.mjs WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
add_test(NAME client_js_buckets COMMAND node tests/clients/buckets.mjs WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
add_test(NAME client_js_origin COMMAND node tests/clients/origin.mjs WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
add_test(NAME client_js_mqtt COMMAND node tests/clients/mqtt.mjs WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
add_test(NAME client_js_faults COMMAND node tests/clients/faults.mjs 25 WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
add_test(NAME client_js_faults_large COMMAND node tests/clients/faults.mjs 12 1 16000 WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
add_test(NAME client_js_replace COMMAND node tests/clients/replace.mjs WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
add_test(NAME client_mosquitto COMMAND node tests/clients/mosquitto.mjs WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
add_test(NAME client_browser COMMAND node tests/clients/browser.mjs WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
add_test(NAME client_js_sourcing COMMAND node tests/clients/sourcing.mjs WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
set_tests_properties(client_libnats client_libnats_js client_libnats_keys
    client_js client_js_backup client_js_buckets client_js_origin
    client_js_faults client_js_faults_large client_js_replace client_js_mqtt client_js_sourcing client_mosquitto client_browser
    PROPERTIES ENVIRONMENT "${client_env}" TIMEOUT 300 SKIP_RETURN_CODE 77
    FIXTURES_REQUIRED certs)

# Operators, accounts and who lets their users in; features of streams on one server and on three.
foreach(test callout accounts ocsp watching streams guards rolling keys keys_guards)
    add_test(NAME client_js_${test} COMMAND node tests/clients/${test}.mjs WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
    set_tests_properties(client_js_${test} PROPERTIES ENVIRONMENT "${client_env}" TIMEOUT 300 SKIP_RETURN_CODE 77
        FIXTURES_REQUIRED certs)
endforeach()

# The cluster view, the password, the alert rules, and the dashboard in Chromium.
foreach(test monitoring dashboard)
    add_test(NAME client_js_${test} COMMAND node tests/clients/${test}.mjs WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
    set_tests_properties(client_js_${test} PROPERTIES ENVIRONMENT "${client_env}" TIMEOUT 600 SKIP_RETURN_CODE 77
        FIXTURES_REQUIRED certs)
endforeach()

# Eclipse Paho has no file for pkg-config.
find_library(PAHO paho-mqtt3cs)
if(PAHO)
    midge_warnings_for(test_paho.c)
    add_executable(test_paho test_paho.c ${peer_sources})
    target_include_directories(test_paho PRIVATE ${CMAKE_SOURCE_DIR}/tests/unit ${CMAKE_SOURCE_DIR}/runtime/include)
    target_link_libraries(test_paho PRIVATE ${PAHO} PkgConfig::CUNIT)
    set_target_properties(test_paho PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
    add_test(NAME client_paho COMMAND test_paho WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
    set_tests_properties(client_paho PROPERTIES ENVIRONMENT "${client_env}" TIMEOUT 300 SKIP_RETURN_CODE 77
        FIXTURES_REQUIRED certs)
endif()
