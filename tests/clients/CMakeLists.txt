# Real clients against the server that SERVER_UNDER_TEST names: for CTest that is midge.

# midge_client_test(NAME COMMAND...)
function(midge_client_test name)
    midge_add_test(client_${name} ${ARGN})
    midge_test_properties(client_${name} FIXTURES_REQUIRED certs
        ENVIRONMENT "SERVER_UNDER_TEST=${CMAKE_BINARY_DIR}/midge;MIDGE=${CMAKE_BINARY_DIR}/midge;CERTS=${CMAKE_BINARY_DIR}/certs;LOOPS=2")
endfunction()

# midge_library_test(NAME FOUND LIBRARY TITLE): the test of test_NAME.c, which links a client library.
function(midge_library_test name found library title)
    set_property(GLOBAL APPEND PROPERTY MIDGE_TEST_SOURCES test_${name}.c)
    if(NOT ${found})
        midge_skipped_test(client_${name} ${title})
        return()
    endif()
    midge_warnings_for(test_${name}.c peer.c)
    add_executable(test_${name} test_${name}.c peer.c ${CMAKE_SOURCE_DIR}/tests/scenarios/process.c)
    target_include_directories(test_${name} PRIVATE ${CMAKE_SOURCE_DIR}/tests/support ${CMAKE_SOURCE_DIR}/runtime/include)
    target_link_libraries(test_${name} PRIVATE ${library} PkgConfig::CUNIT)
    set_target_properties(test_${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
    midge_client_test(${name} test_${name})
endfunction()

pkg_check_modules(LIBNATS IMPORTED_TARGET GLOBAL libnats)
foreach(test libnats libnats_js libnats_keys)
    midge_library_test(${test} LIBNATS_FOUND PkgConfig::LIBNATS libnats)
endforeach()
midge_client_test(js node tests/clients/client.mjs)
midge_client_test(js_faults node tests/clients/faults.mjs 25)
midge_client_test(js_faults_large node tests/clients/faults.mjs 12 1 16000)
foreach(test mosquitto browser)
    midge_client_test(${test} node tests/clients/${test}.mjs)
endforeach()
foreach(test accounts backup buckets callout commands dashboard differences guards keys keys_guards loops monitoring mqtt ocsp oidc origin
             many_loops pipeline replace resolvers rolling sourcing streams system_replies watching)
    midge_client_test(js_${test} node tests/clients/${test}.mjs)
endforeach()
midge_client_test(js_healthy node tests/clients/healthy.mjs 3)
midge_client_test(js_oidc_jose node tests/clients/oidc_jose.mjs 1000)
midge_client_test(js_oidc_jose_long node tests/clients/oidc_jose.mjs 10000 2)
midge_client_test(js_console node tests/clients/console/short.mjs)
midge_client_test(js_console_full node tests/clients/console/full.mjs)
set_tests_properties(client_js_console_full PROPERTIES TIMEOUT 1800)
set_tests_properties(client_js_console client_js_monitoring client_js_dashboard PROPERTIES TIMEOUT 600)

# Eclipse Paho has no file for pkg-config.
find_library(PAHO paho-mqtt3cs)
midge_library_test(paho PAHO ${PAHO} "Eclipse Paho")
