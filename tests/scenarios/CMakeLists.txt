# The scenario runner and its tests. The runner shares no code with the server but the slice header, so that a fault
# in the server cannot hide in both.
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
list(FILTER scenario_sources EXCLUDE REGEX "/(io|verb_server)\\.c$")
add_library(scenario-player OBJECT ${scenario_sources})
target_include_directories(scenario-player PUBLIC ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_SOURCE_DIR}/runtime/include)
target_compile_options(scenario-player PUBLIC -O0 -U_FORTIFY_SOURCE)
target_link_libraries(scenario-player PUBLIC PkgConfig::OPENSSL)
add_executable(scenario io.c verb_server.c)
target_link_libraries(scenario PRIVATE scenario-player)
# The same player with a simulated server (virtual/virtual.h).
midge_warnings_for(virtual/io.c virtual/verb_server.c)
add_executable(scenario-virtual virtual/io.c virtual/verb_server.c)
target_link_libraries(scenario-virtual PRIVATE scenario-player midge-sim)
# The interpreter itself, since a wrapper on the PATH would add its own start-up to every cell of the matrix.
execute_process(COMMAND python3 -c "import sys; print(sys.executable, end='')" OUTPUT_VARIABLE python
    COMMAND_ERROR_IS_FATAL ANY)
set_property(SOURCE verb_server.c PROPERTY COMPILE_DEFINITIONS TOPOLOGY_PYTHON="${python}"
    TOPOLOGY_MAIN="${CMAKE_CURRENT_SOURCE_DIR}/topology/main.py" TOPOLOGY_CACHE="${CMAKE_BINARY_DIR}/pycache")
set_property(SOURCE main.c PROPERTY COMPILE_DEFINITIONS SCENARIO_SANITIZED=$<BOOL:${MIDGE_SANITIZE}>)
set_target_properties(scenario scenario-virtual PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)

# `./build.sh soak` preloads this into the tests to find those that depend on timing.
if(NOT MIDGE_SANITIZE AND NOT CMAKE_CROSSCOMPILING)
    add_library(jitter MODULE jitter/jitter.c)
    midge_warnings_for(jitter/jitter.c)
    set_target_properties(jitter PROPERTIES PREFIX "" LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
endif()

midge_add_test(certs tests/certs.sh ${CMAKE_BINARY_DIR}/certs)
set_tests_properties(certs PROPERTIES FIXTURES_SETUP certs)

# midge_scenario_test(NAME PROCESSES COMMAND...): a test whose runner starts at most so many server processes at once.
# A sanitized server costs twice as much, and gets longer timeouts.
function(midge_scenario_test name processes)
    set(jobs ${processes})
    if(MIDGE_SANITIZE)
        math(EXPR jobs "${processes} / 2")
    endif()
    midge_add_test(${name} ${ARGN} --jobs ${jobs} --certs ${CMAKE_BINARY_DIR}/certs)
    set_tests_properties(${name} PROPERTIES PROCESSORS ${processes} TIMEOUT 1500 COST ${processes}00 FIXTURES_REQUIRED certs)
    if(MIDGE_SANITIZE)
        set_tests_properties(${name} PROPERTIES ENVIRONMENT SCENARIO_TIMEOUT_SCALE=4)
    endif()
endfunction()

# Reads a list of scenario files, one a line, into a variable.
function(midge_scenario_list file result)
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${file})
    file(STRINGS ${file} files REGEX "^[^#]")
    list(TRANSFORM files PREPEND tests/scenarios/)
    set(${result} ${files} PARENT_SCOPE)
endfunction()

# Every scenario once, with four loops, in the parts of part.h. The files of asan.txt and tsan.txt are tests of their own,
# which the gate runs under that sanitizer. The soak run also plays the scenarios of timers on a real clock.
set(on_midge scenario --server ${CMAKE_BINARY_DIR}/midge)
file(GLOB plain_files CONFIGURE_DEPENDS RELATIVE ${CMAKE_SOURCE_DIR} */*.scn)
list(TRANSFORM plain_files REPLACE "^tests/scenarios/([^/]*)/.*" "\\1" OUTPUT_VARIABLE directories)
list(REMOVE_DUPLICATES directories)
midge_scenario_list(asan.txt asan_files)
midge_scenario_list(tsan.txt tsan_files)
list(REMOVE_ITEM plain_files ${asan_files} ${tsan_files})
foreach(directory ${directories})
    set(processes 8)
    if(directory MATCHES "^(cluster|fabric)$")
        set(processes 16)
    endif()
    foreach(kind plain asan tsan)
        set(files ${${kind}_files})
        list(FILTER files INCLUDE REGEX "^tests/scenarios/${directory}/")
        if(files AND kind STREQUAL "plain")
            midge_scenario_test(scenarios_${directory} ${processes} ${on_midge} --loops 4 --part quick ${files})
        elseif(files)
            midge_scenario_test(scenarios_${directory}_${kind} ${processes} ${on_midge} --loops 4 ${files})
        endif()
    endforeach()
endforeach()
midge_scenario_test(scenarios_timed 16 ${on_midge} --loops 4 --part timed ${plain_files})
midge_scenario_test(scenarios_real_timers 8 ${on_midge} --loops 4 --part virtual tests/scenarios)
midge_add_test(scenarios_virtual scenario-virtual --server ${CMAKE_BINARY_DIR}/midge --loops 4 --jobs 1 --part virtual tests/scenarios)

if(NOT MIDGE_SANITIZE)
    midge_scenario_test(scenarios_1loop 16 ${on_midge} --loops 1 tests/scenarios)
    midge_scenario_test(scenarios_go 16 tests/scenarios/peers.sh only-go $<TARGET_FILE:scenario> - tests/scenarios)
    # A fixed sample of the topology matrix. The soak run also plays all of it.
    midge_scenario_test(matrix_sample 16 ${on_midge} --loops 2 --topologies cluster,operator,leaf,gateway --sample 6
        tests/scenarios)
endif()

# A few quick files for `./build.sh check`. A full run plays them anyway.
add_test(NAME scenarios_quick CONFIGURATIONS Quick WORKING_DIRECTORY ${CMAKE_SOURCE_DIR}/tests/scenarios
    COMMAND ${on_midge} --loops 2 --jobs 8 --part quick client/delivery.scn client/permissions.scn
        accounts/streams.scn jetstream/publish.scn jetstream/gets.scn fabric/imports.scn)
set_tests_properties(scenarios_quick PROPERTIES PROCESSORS 8)
midge_quick(scenarios_quick scenario midge)

# Servers of both kinds in one system, each in both places.
midge_scenario_list(mixed.txt files)
foreach(first midge go)
    set(on_both tests/scenarios/peers.sh ${first} $<TARGET_FILE:scenario> ${CMAKE_BINARY_DIR}/midge)
    midge_scenario_test(fabric_${first}_first 16 ${on_both} tests/scenarios/cluster tests/scenarios/fabric)
    if(NOT MIDGE_SANITIZE)
        midge_scenario_test(mixed_${first}_first 8 ${on_both} ${files})
    endif()
endforeach()

# The runner itself: what it must not let pass.
midge_add_test(scenario_selftest tests/scenarios/selftest.sh $<TARGET_FILE:scenario> ${CMAKE_BINARY_DIR}/midge
    ${CMAKE_BINARY_DIR}/certs $<IF:$<BOOL:${MIDGE_SANITIZE}>,${MIDGE_SANITIZE},none>)
set_tests_properties(scenario_selftest PROPERTIES FIXTURES_REQUIRED certs)
