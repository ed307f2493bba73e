# The scenario runner, and its scenarios played on midge with 1 and with 4 loops. It shares no code with the server
# but the slice header: what judges must not be built from what is judged.
set(scenario_gen ${CMAKE_CURRENT_BINARY_DIR}/gen)
file(MAKE_DIRECTORY ${scenario_gen})
file(GLOB scenario_sources CONFIGURE_DEPENDS *.c)
file(GLOB scenario_lexers CONFIGURE_DEPENDS *.re)
midge_warnings_for(${scenario_sources})
foreach(src ${scenario_lexers})
    get_filename_component(name ${src} NAME_WE)
    set(out ${scenario_gen}/${name}.c)
    if(RE2C)
        add_custom_command(OUTPUT ${out} DEPENDS ${src} VERBATIM
            COMMAND ${RE2C} -c -W -Werror --no-generation-date -o ${out} ${src}
            COMMENT "re2c tests/scenarios/${name}.re")
    else()
        set(out ${CMAKE_CURRENT_SOURCE_DIR}/gen/${name}.c) # of a source tarball
    endif()
    set_source_files_properties(${out} PROPERTIES COMPILE_OPTIONS "${MIDGE_GEN_WARNINGS}")
    list(APPEND scenario_sources ${out})
endforeach()
add_executable(scenario ${scenario_sources})
target_include_directories(scenario PRIVATE ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_SOURCE_DIR}/runtime/include)
target_link_libraries(scenario PRIVATE PkgConfig::OPENSSL)
# The interpreter itself, since a wrapper on the PATH would add its own start-up to every cell of the matrix.
execute_process(COMMAND python3 -c "import sys; print(sys.executable, end='')" OUTPUT_VARIABLE python
    COMMAND_ERROR_IS_FATAL ANY)
set_property(SOURCE verb_server.c PROPERTY COMPILE_DEFINITIONS TOPOLOGY_PYTHON="${python}"
    TOPOLOGY_MAIN="${CMAKE_CURRENT_SOURCE_DIR}/topology/main.py" TOPOLOGY_CACHE="${CMAKE_BINARY_DIR}/pycache")
set_property(SOURCE main.c PROPERTY COMPILE_DEFINITIONS SCENARIO_SANITIZED=$<BOOL:${MIDGE_SANITIZE}>)
set_target_properties(scenario PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)

# `./build.sh soak` preloads this into the tests to find those that depend on timing.
if(NOT MIDGE_SANITIZE AND NOT CMAKE_CROSSCOMPILING)
    add_library(jitter MODULE jitter/jitter.c)
    midge_warnings_for(jitter/jitter.c)
    set_target_properties(jitter PROPERTIES PREFIX "" LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
endif()

add_test(NAME certs COMMAND ${CMAKE_SOURCE_DIR}/tests/certs.sh ${CMAKE_BINARY_DIR}/certs)
set_tests_properties(certs PROPERTIES FIXTURES_SETUP certs)

# The sanitizers look at the one that has more threads.
set(loop_counts 1 4)
if(MIDGE_SANITIZE)
    set(loop_counts 4)
endif()
foreach(loops ${loop_counts})
    set(test scenarios_${loops}loop)
    if(loops GREATER 1)
        string(APPEND test s)
    endif()
    add_test(NAME ${test} WORKING_DIRECTORY ${CMAKE_SOURCE_DIR}
        COMMAND scenario --server ${CMAKE_BINARY_DIR}/midge --loops ${loops} --certs ${CMAKE_BINARY_DIR}/certs
            --results ${CMAKE_BINARY_DIR}/${test}.tsv tests/scenarios)
    set_tests_properties(${test} PROPERTIES TIMEOUT 1500 COST 300 SKIP_RETURN_CODE 77 FIXTURES_REQUIRED certs)
    if(MIDGE_SANITIZE)
        set_tests_properties(${test} PROPERTIES ENVIRONMENT "SCENARIO_TIMEOUT_SCALE=4")
    endif()
endforeach()

# A fixed sample of the topology matrix; `./build.sh soak` plays all of it.
if(NOT MIDGE_SANITIZE)
    add_test(NAME matrix_sample WORKING_DIRECTORY ${CMAKE_SOURCE_DIR}
        COMMAND scenario --server ${CMAKE_BINARY_DIR}/midge --loops 2 --topologies cluster,operator,leaf,gateway --sample 6
            --known tests/scenarios/known_failures.txt tests/scenarios)
    set_tests_properties(matrix_sample PROPERTIES TIMEOUT 900 COST 100)
endif()

# A few quick files for `./build.sh check`. A full run has played them already.
add_test(NAME scenarios_quick CONFIGURATIONS Quick WORKING_DIRECTORY ${CMAKE_SOURCE_DIR}/tests/scenarios
    COMMAND scenario --server ${CMAKE_BINARY_DIR}/midge --loops 2 client/delivery.scn client/permissions.scn
        accounts/streams.scn jetstream/publish.scn jetstream/gets.scn fabric/imports.scn)
midge_quick(scenarios_quick scenario midge)

# Servers of both kinds in one system, each in both places.
foreach(first midge go)
    set(test fabric_${first}_first)
    add_test(NAME ${test} WORKING_DIRECTORY ${CMAKE_SOURCE_DIR}
        COMMAND tests/scenarios/peers.sh ${first} $<TARGET_FILE:scenario> ${CMAKE_BINARY_DIR}/midge
            --certs ${CMAKE_BINARY_DIR}/certs --results ${CMAKE_BINARY_DIR}/${test}.tsv tests/scenarios/fabric)
    set_tests_properties(${test} PROPERTIES TIMEOUT 900 COST 200 SKIP_RETURN_CODE 77 FIXTURES_REQUIRED certs)
    if(MIDGE_SANITIZE)
        set_tests_properties(${test} PROPERTIES ENVIRONMENT "SCENARIO_TIMEOUT_SCALE=4")
    endif()
endforeach()

# The runner itself: what it must not let pass.
add_test(NAME scenario_selftest WORKING_DIRECTORY ${CMAKE_SOURCE_DIR}
    COMMAND tests/scenarios/selftest.sh $<TARGET_FILE:scenario> ${CMAKE_BINARY_DIR}/midge ${CMAKE_BINARY_DIR}/certs
        $<IF:$<BOOL:${MIDGE_SANITIZE}>,${MIDGE_SANITIZE},none>)
set_tests_properties(scenario_selftest PROPERTIES TIMEOUT 300 SKIP_RETURN_CODE 77 FIXTURES_REQUIRED certs)
