# Which test runs where, and how much of the machine it takes. docs/internals/testing.md gives the reasons.
#
# Each list holds regular expressions for whole test names. A test that is in no list belongs to the gate, runs without
# the Go server, and takes one processor. In each type of build, the tests outside the gate get the label "soak". Those of
# `./build.sh test` get "short", and those of `./build.sh check` get "quick".

# `./build.sh test` runs the files of unit/ and cases/, and these tests. None needs the Go server, Node.js or a network.
set(MIDGE_SHORT_TESTS
    "scenarios_.*" "certs" "client_(libnats|libnats_js|paho)" "test_(decode|msgpack|resync|creds|embed)" "recovery"
    "test_(cluster|raft)_sim" "layers" "recipes" "manual")

# It leaves these to `./build.sh test all`.
set(MIDGE_NOT_SHORT_TESTS
    "scenarios_(cluster|timed)" "test_(growth|link_allocations|large_streams|guarantees|full_disk|few_descriptors|no_room|volumes|narrow_links)"
    "test_cluster_(founding|meeting)")

# Tests that only the soak run plays: repetitions of the scenarios, real faults, packages, and the Go server's timing.
set(MIDGE_SOAK_TESTS
    "scenarios_(1loop|go|real_timers)" "matrix_sample" "fabric_(midge|go)_first" "with_go_.*" "whole_.*" "allocations_.*"
    "test_(consumer_go|config_parity|monitor_parity|raft_interop|raft_process)" "test_full_size_formats"
    "differential_(client_lines|json_texts|permissions)"
    "client_js_(faults|faults_large|replace|rolling|http_senders|monitoring|dashboard|console_(full|cluster|firefox)|system_replies|oidc_jose_long|oidc_rules_long)" "client_browser"
    "client_tier_(garage|archive|subjects|cluster_.*)"
    "deb" "dist" "image" "install_from_git" "portable" "codec_alone" "readme_builds")

# Tests of the gate that get the pinned Go server.
set(MIDGE_TESTS_WITH_GO
    "mixed_(midge|go)_first" "test_store_(interop.*|kill|directory|tool|upgrade)" "test_js_api" "commands(_.*)?")

# Tests that also compare with the Go server when they get one. The soak run plays each of them as with_go_NAME.
set(MIDGE_TESTS_ALSO_WITH_GO
    "test_stream_.*" "test_(catchup|source_engine|program|read_index)"
    "client_js_(backup|keys_guards)" "capture")

# The gate under AddressSanitizer and UndefinedBehaviorSanitizer: unit tests, simulations and the fuzzers' seeds.
set(MIDGE_ASAN_TESTS "test_.*" "fuzz_.*" "certs" "scenarios_(sanitized|virtual)")

# Tests that plant bugs in the server to check a simulation. The gate plays them only without a sanitizer.
set(MIDGE_PLANTED_BUG_TESTS "test_.*_bugs")

# The gate under ThreadSanitizer: the tests that cross threads.
set(MIDGE_TSAN_TESTS
    "test_(auth|blocking|delivery|embed|epoch|http_client|job_pool|lending|mailbox|node_checks|profile|program|raft_shard|sublist)"
    "test_(net_direct|net_loops|stalled_disk|store_again|store_compress|store_consumer_jobs|store_meta_threads|store_storage)"
    "client_libnats(_js)?" "client_tier_directory" "certs" "scenarios_sanitized")

# These tests of unit/ have one thread, like all of cases/ and simulations/, so ThreadSanitizer has nothing to find.
set(MIDGE_ONE_THREAD_TESTS "test_(codec_.*|js_config|meta_engine|meta_lead|sublist_race)")

# The unit tests that `./build.sh check` leaves out: they take more than a second, or need the Go server.
set(MIDGE_SLOW_UNIT_TESTS
    "test_(codec_(fabric|golden)|consumer_model|js_config|meta_(engine|lead)|raft_(shard|interop|nonsense)|stalled_disk|sublist)"
    "test_store_(backup|compact|consumer_jobs|interop.*|recovery|upgrade|windows)" "test_(config_parity|monitor_(pages|parity|sending))")

# The budget of a run is 16 server processes for each processor (tools/run_tests.py). A server mostly waits for timers.
# A test that computes takes most of a processor's share, so that a waiting test fits beside two of them.
set(MIDGE_COMPUTING_SHARE 13)

# Each test program that computes also takes one of the resources "cpus". A simulation reads no real clock, so it runs
# at a low priority in the time that waiting servers leave, and takes one unit. Sanitized servers leave no such time,
# and a long test would reach its timeout that way.
set(MIDGE_TEST_PROGRAMS "test_.*" "fuzz_.*")
set(MIDGE_SIMULATION_NICE 4)

# Long tests start early. A new build directory has no times from an earlier run, and would end with one of them alone.
set(MIDGE_EARLY_TESTS "commands" "test_(growth|history_program.*|mqtt_sim.*|raft_sim_bugs|rollback|store_tool)")

# Tests that mostly wait for up to three servers, and their share of the budget.
set(MIDGE_WAITING_TESTS
    "(with_go_)?client_.*" "differential_.*" "(with_go_)?capture" "start" "identity" "manual_guides"
    "(with_go_)?test_(consumer_go|raft_interop|raft_process|store_interop.*|store_upgrade|stalled_disk|embed)")
set(MIDGE_WAITING_SHARE 6)

# midge_is_listed(NAME LIST RESULT): sets RESULT to whether an expression of the list matches the test's name.
function(midge_is_listed name list result)
    set(${result} OFF PARENT_SCOPE)
    foreach(pattern ${${list}})
        if(name MATCHES "^(${pattern})$")
            set(${result} ON PARENT_SCOPE)
        endif()
    endforeach()
endfunction()

# midge_test_needs(NAME TARGET...): the commands that run the test build these targets first.
function(midge_test_needs name)
    if(NOT TEST ${name})
        return()
    endif()
    set_property(GLOBAL APPEND PROPERTY MIDGE_NEEDS_${name} ${ARGN})
    get_property(labels TEST ${name} PROPERTY LABELS)
    if(NOT "soak" IN_LIST labels)
        add_dependencies(gate-tests ${ARGN})
    endif()
    if("short" IN_LIST labels)
        add_dependencies(short-tests ${ARGN})
    endif()
endfunction()

# Writes test_targets.txt, in which `./build.sh test PATTERN` finds each test's name and the targets that it needs.
function(midge_write_test_targets)
    get_property(names GLOBAL PROPERTY MIDGE_TEST_NAMES)
    foreach(name ${names})
        get_property(targets GLOBAL PROPERTY MIDGE_NEEDS_${name})
        list(JOIN targets " " targets)
        string(APPEND text "${name} ${targets}\n")
    endforeach()
    file(WRITE ${CMAKE_BINARY_DIR}/test_targets.txt "${text}")
endfunction()

# midge_quick(TEST TARGET...): `./build.sh check` builds these targets and runs the test.
function(midge_quick test)
    set_property(TEST ${test} APPEND PROPERTY LABELS quick)
    add_dependencies(quick-tests programs ${ARGN})
endfunction()

# midge_add_test(NAME COMMAND...): adds a test that runs at the top of the source tree, and applies the plan to it. The
# test needs the targets that its command names, and the server. The caller may set further properties, and appends to
# ENVIRONMENT_MODIFICATION and LABELS instead of replacing them.
function(midge_add_test name program)
    set(command ${program})
    set(share ${MIDGE_COMPUTING_SHARE})
    set(directory "")
    string(REGEX MATCHALL "TARGET_FILE:[^>]+" needs "${ARGN}")
    list(TRANSFORM needs REPLACE "TARGET_FILE:" "")
    if(TARGET ${program})
        list(APPEND needs ${program})
        get_property(directory TARGET ${program} PROPERTY MIDGE_DIRECTORY)
    elseif(NOT program STREQUAL "node")
        list(APPEND needs product)
    endif()
    if(directory)
        set(command ${CMAKE_BINARY_DIR}/tests/${program})
    elseif(program STREQUAL "node")
        set(command tests/needs.sh node)
    endif()
    midge_is_listed(${name} MIDGE_TEST_PROGRAMS is_program)
    midge_is_listed(${name} MIDGE_EARLY_TESTS is_long)
    midge_is_listed(${name} MIDGE_ONE_THREAD_TESTS one_thread)
    if(directory MATCHES "^(cases|simulations)/")
        set(one_thread ON)
        if(is_program AND NOT MIDGE_SANITIZE AND NOT is_long)
            list(PREPEND command nice -n ${MIDGE_SIMULATION_NICE})
            set(share 1)
        endif()
    else()
        list(APPEND needs programs)
    endif()
    if(one_thread AND MIDGE_SANITIZE STREQUAL "thread")
        return()
    endif()
    add_test(NAME ${name} COMMAND ${command} ${ARGN} WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
    set_property(GLOBAL APPEND PROPERTY MIDGE_TEST_NAMES ${name})
    midge_is_listed(${name} MIDGE_SLOW_UNIT_TESTS is_slow)
    if(directory MATCHES "^unit/" AND name STREQUAL program AND NOT is_slow)
        midge_quick(${name} ${program})
    endif()
    midge_is_listed(${name} MIDGE_SOAK_TESTS in_soak)
    midge_is_listed(${name} MIDGE_TESTS_WITH_GO with_go)
    midge_is_listed(${name} MIDGE_WAITING_TESTS waits)
    set(in_gate ON)
    if(MIDGE_SANITIZE STREQUAL "address")
        midge_is_listed(${name} MIDGE_ASAN_TESTS in_gate)
        midge_is_listed(${name} MIDGE_PLANTED_BUG_TESTS plants_bugs)
        if(plants_bugs)
            set(in_gate OFF)
        endif()
    elseif(MIDGE_SANITIZE STREQUAL "thread")
        midge_is_listed(${name} MIDGE_TSAN_TESTS in_gate)
    endif()
    midge_is_listed(${name} MIDGE_SHORT_TESTS is_short)
    midge_is_listed(${name} MIDGE_NOT_SHORT_TESTS is_not_short)
    if(in_soak OR NOT in_gate)
        set_property(TEST ${name} APPEND PROPERTY LABELS soak)
    elseif((is_short OR (directory MATCHES "^(unit|cases)/" AND name STREQUAL program)) AND NOT is_not_short AND NOT with_go)
        set_property(TEST ${name} APPEND PROPERTY LABELS short)
    endif()
    midge_test_needs(${name} ${needs})
    if(NOT in_soak AND NOT with_go)
        set_property(TEST ${name} APPEND PROPERTY ENVIRONMENT_MODIFICATION NATS_SERVER=unset:)
    endif()
    if(MIDGE_SANITIZE AND NOT name MATCHES "^whole_") # A seed costs up to ten times as much there.
        set_property(TEST ${name} APPEND PROPERTY ENVIRONMENT_MODIFICATION UNIT_SAMPLE=set:1)
    endif()
    if(waits)
        set_tests_properties(${name} PROPERTIES PROCESSORS ${MIDGE_WAITING_SHARE})
    elseif(is_program)
        set_tests_properties(${name} PROPERTIES PROCESSORS ${share} RESOURCE_GROUPS cpus:1)
    else()
        set_tests_properties(${name} PROPERTIES PROCESSORS ${share})
    endif()
    if(is_long)
        set_tests_properties(${name} PROPERTIES COST 500)
    endif()
    set_tests_properties(${name} PROPERTIES SKIP_RETURN_CODE 77)
    midge_is_listed(${name} MIDGE_TESTS_ALSO_WITH_GO also_with_go)
    if(also_with_go)
        midge_add_test(with_go_${name} ${program} ${ARGN})
    endif()
endfunction()

# midge_add_whole_test(NAME SOURCE): if the gate plays only a sample of the test under AddressSanitizer
# (tests/support/unit.h), the soak run plays all of it there as whole_NAME.
function(midge_add_whole_test name source)
    if(NOT MIDGE_SANITIZE STREQUAL "address")
        return()
    endif()
    file(STRINGS ${source} samples REGEX "unit_amount|UNIT_LONG_TEST")
    if(samples)
        midge_add_test(whole_${name} ${name})
        set_tests_properties(whole_${name} PROPERTIES TIMEOUT 3600)
    endif()
endfunction()

# midge_skipped_test(NAME LIBRARY): stands for a test that cannot be built without a library, and counts as skipped.
function(midge_skipped_test name library)
    midge_add_test(${name} sh -c "echo 'SKIP ${library} is missing: install it, and run cmake ${CMAKE_BINARY_DIR}' && exit 77")
endfunction()

# midge_test_properties(NAME PROPERTY VALUE...): sets properties of a test, and of its twin with the Go server.
function(midge_test_properties name)
    cmake_parse_arguments(PARSE_ARGV 1 M "" "" "")
    foreach(test ${name} with_go_${name})
        if(TEST ${test})
            set_tests_properties(${test} PROPERTIES ${M_UNPARSED_ARGUMENTS})
        endif()
    endforeach()
endfunction()
