# Which test runs where, and how much of the machine it takes. docs/internals/testing.md gives the reasons.
#
# Each list holds regular expressions for whole test names. In each type of build, a test gets one of three labels:
#
#   gate   The gate runs each test once, in one build. It also gets "short" for `./build.sh test`, or "long".
#   full   `./build.sh full` repeats the test in the other builds that suit it. It also gets the labels of its areas.
#   soak   `./build.sh soak` runs the rest.
#
# The first two kinds also have the label "all", and those of `./build.sh check` have "quick". The target LABEL-tests
# builds what the tests with a label need. A test runs without the Go server and takes one processor, unless it is listed.

# The tests of `./build.sh test`, if the gate runs them without a sanitizer. None needs the Go server, Node.js or a download.
set(MIDGE_SHORT_TESTS
    "scenarios_.*" "certs" "client_(libnats|libnats_grants|libnats_keys|paho)" "recovery" "test_(cluster|raft)_sim"
    "layers" "recipes" "manual")
set(MIDGE_NOT_SHORT_TESTS "scenarios_(cluster|timed)")

# The gate runs these under ThreadSanitizer, because they cross threads.
set(MIDGE_TSAN_TESTS
    "test_(auth|blocking|delivery|embed|epoch|http_client|job_pool|lending|mailbox|node_checks|profile|program|raft_shard|sublist)"
    "test_(net_direct|net_loops|stalled_disk|store_again|store_compress|store_consumer_jobs|store_meta_threads|store_storage)"
    "client_libnats_js" "client_tier_directory" "scenarios_.*_tsan")

# It runs these under AddressSanitizer and UndefinedBehaviorSanitizer, unless they are listed above or are simulations.
set(MIDGE_ASAN_TESTS "test_.*" "fuzz_.*" "scenarios_(virtual|.*_asan)")
# The last three lines name cases that play long histories, and repeat paths that shorter cases take under the sanitizer.
set(MIDGE_NOT_ASAN_TESTS "test_growth" "fuzz_targets"
    "test_(balance|can_serve|cluster_(founding|meeting|scaling)|faithful_copies|guarantees|handover|large_(stop|streams))"
    "test_(lasting_state|mqtt_(backlogs|leaf_clusters|quotas)|narrow_links|raised_first_seq|store_owner|volumes)"
    "test_(cluster_(times|usage)|health|healthy_restart|late_requests|loss_warnings|problems|restored_origins|site_copies)")

# The full run also plays these under that sanitizer.
set(MIDGE_ALSO_ASAN_TESTS "test_.*" "scenarios_.*_tsan")
set(MIDGE_ALSO_TSAN_TESTS "client_libnats" "scenarios_.*_asan")

# Only the full run plays these, without a sanitizer: the tests that check a simulation with planted bugs or known
# defects, and those that take minutes for one area.
set(MIDGE_FULL_TESTS
    "test_.*_bugs" "long_test_(.*_sim|history_programs)"
    "test_growth" "long_test_store_upgrade" "client_js_release_stores_all" "client_js_console_(faults|mending)")

# The areas of `./build.sh full AREA`. A test is in each area whose expression occurs in "DIRECTORY/NAME", and otherwise
# in the area "server".
set(MIDGE_AREAS store raft jetstream mqtt fabric guards http tier codec console)
set(MIDGE_AREA_store "store|journal|disk|simulations/(copy|frozen|repair|snapshot|written)/")
set(MIDGE_AREA_raft "raft|cluster|group|simulations/(apply|liveness|operator|outage|planned|resize|written)/")
set(MIDGE_AREA_jetstream "jetstream|js_|growth|simulations/(allocation|history|jobs|keys|pipeline)/")
set(MIDGE_AREA_mqtt "mqtt")
set(MIDGE_AREA_fabric "fabric|leaf|gateway|route")
set(MIDGE_AREA_guards "account|guard|identity|simulations/share/")
set(MIDGE_AREA_http "http|websocket|_post$|_ws$")
set(MIDGE_AREA_tier "tier")
set(MIDGE_AREA_console "console")
set(MIDGE_AREA_codec "codec|fuzz_")

# Tests that only the soak run plays: repetitions of the scenarios, real faults, packages, and the Go server's timing.
set(MIDGE_SOAK_TESTS
    "scenarios_(1loop|go|real_timers)" "matrix_sample" "fabric_(midge|go)_first" "with_go_.*" "whole_.*" "allocations_.*"
    "test_(consumer_go|config_parity|monitor_parity|raft_interop|raft_process)" "test_full_size_formats"
    "differential_(client_lines|json_texts|permissions)"
    "client_js_(faults|faults_large|replace|rolling|http_senders|monitoring|dashboard|console_(full|cluster|firefox)|system_replies|oidc_jose_long|oidc_rules_long)" "client_browser"
    "client_tier_(garage|archive|subjects|cluster_.*)" "memory_floods"
    "deb" "dist" "image" "install_from_git" "portable" "codec_alone" "readme_builds")

# Tests of the gate that get the pinned Go server.
set(MIDGE_TESTS_WITH_GO
    "mixed_(midge|go)_first" "(long_)?test_store_(interop.*|kill|directory|tool|upgrade)" "test_js_api" "commands(_.*)?")

# Tests that also compare with the Go server when they get one. The soak run plays each of them as with_go_NAME.
set(MIDGE_TESTS_ALSO_WITH_GO
    "test_stream_.*" "test_(catchup|source_engine|program|read_index)"
    "client_js_(backup|keys_guards)" "capture")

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
set(MIDGE_TEST_PROGRAMS "(long_)?test_.*" "fuzz_.*")
set(MIDGE_SIMULATION_NICE 4)

# Long tests start early. A new build directory has no times from an earlier run, and would end with one of them alone.
set(MIDGE_EARLY_TESTS "commands" "test_(growth|history_program.*|mqtt_sim.*|raft_sim_bugs|rollback|store_tool)")

# Tests that mostly wait for up to three servers, and their share of the budget.
set(MIDGE_WAITING_TESTS
    "(with_go_)?client_.*" "differential_.*" "(with_go_)?capture" "start" "identity" "manual_guides" "commands(_.*)?"
    "(with_go_|long_)?test_(consumer_go|raft_interop|raft_process|store_interop.*|store_upgrade|stalled_disk|embed)")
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
    foreach(label ${labels})
        if(NOT label MATCHES "^(quick|soak)$")
            add_dependencies(${label}-tests ${ARGN})
        endif()
    endforeach()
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

# midge_test_labels(NAME DIRECTORY RESULT): sets RESULT to the labels of a test in this build.
function(midge_test_labels name directory result)
    foreach(kind SOAK FULL SHORT NOT_SHORT TSAN ASAN NOT_ASAN ALSO_ASAN ALSO_TSAN)
        midge_is_listed(${name} MIDGE_${kind}_TESTS in_${kind})
    endforeach()
    set(home none) # the sanitizer under which the gate runs the test
    if(in_TSAN)
        set(home thread)
    elseif(in_ASAN AND NOT in_NOT_ASAN AND NOT directory MATCHES "^simulations/")
        set(home address)
    endif()
    set(here none)
    set(suits ON)
    if(MIDGE_SANITIZE STREQUAL "address")
        set(here address)
        set(suits ${in_ALSO_ASAN})
    elseif(MIDGE_SANITIZE STREQUAL "thread")
        set(here thread)
        set(suits ${in_ALSO_TSAN})
    endif()
    if(in_SOAK OR (NOT here STREQUAL "none" AND in_FULL) OR NOT (suits OR home STREQUAL here))
        set(labels soak)
    elseif(in_FULL OR NOT home STREQUAL here)
        set(labels "")
        foreach(area ${MIDGE_AREAS})
            if("${directory}/${name}" MATCHES "${MIDGE_AREA_${area}}")
                list(APPEND labels ${area})
            endif()
        endforeach()
        if(NOT labels)
            set(labels server)
        endif()
        list(APPEND labels all full)
    elseif(in_SHORT AND NOT in_NOT_SHORT)
        set(labels all gate short)
    else()
        set(labels all gate long)
    endif()
    set(${result} ${labels} PARENT_SCOPE)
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
    midge_test_labels(${name} "${directory}" labels)
    set_property(TEST ${name} APPEND PROPERTY LABELS ${labels})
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

# midge_add_other_parts(NAME SOURCE): adds the parts of a test file that a sample leaves out (tests/support/unit.h).
# Without a sanitizer, long_NAME plays its long tests. Under AddressSanitizer, whole_NAME plays all of a
# file that has a sample.
function(midge_add_other_parts name source)
    file(STRINGS ${source} samples REGEX "unit_amount|UNIT_LONG_TEST")
    if(MIDGE_SANITIZE STREQUAL "address" AND samples)
        midge_add_test(whole_${name} ${name})
        set_tests_properties(whole_${name} PROPERTIES TIMEOUT 3600)
    elseif(NOT MIDGE_SANITIZE AND samples MATCHES "UNIT_LONG_TEST" AND NOT name MATCHES "_bugs$")
        midge_add_test(long_${name} ${name})
        set_property(TEST ${name} APPEND PROPERTY ENVIRONMENT_MODIFICATION UNIT_PART=set:short)
        set_property(TEST long_${name} APPEND PROPERTY ENVIRONMENT_MODIFICATION UNIT_PART=set:long)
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
