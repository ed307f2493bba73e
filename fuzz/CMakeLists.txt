# Each fuzz_NAME.c is a libFuzzer harness. With MIDGE_FUZZ it is a fuzzer; otherwise a test that replays
# corpus/NAME, so that what a fuzzer once found stays found.
file(GLOB harnesses CONFIGURE_DEPENDS fuzz_*.c)
# These need the toolkit alone, so that each can be built in a minute, also by another fuzzer's compiler.
set(codec_harnesses ack capture client gateway headers http json leaf mqtt nats proxy raft route s2 server text values ws)
midge_warnings_for(${harnesses} replay.c)
foreach(src ${harnesses})
    get_filename_component(name ${src} NAME_WE)
    string(REGEX REPLACE "^fuzz_" "" short ${name})
    if(MIDGE_FUZZ)
        add_executable(${name} ${src})
        target_link_options(${name} PRIVATE -fsanitize=fuzzer)
    else()
        add_executable(${name} ${src} replay.c)
        midge_add_test(${name} ${name} fuzz/corpus/${short})
    endif()
    if(short IN_LIST codec_harnesses)
        target_link_libraries(${name} PRIVATE midge-codec)
    elseif(short STREQUAL "decode" OR short STREQUAL "packets")
        target_link_libraries(${name} PRIVATE midge-decoding)
    else()
        target_link_libraries(${name} PRIVATE midge-sim midge-account)
    endif()
    set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/fuzz)
endforeach()

# The simulated servers must leave the fuzzer's signals alone.
midge_warnings_for(script.c witness.c world_keys.c ../server/embed/no_stacks.c)
target_sources(fuzz_world PRIVATE script.c witness.c world_keys.c ../server/embed/no_stacks.c)
target_sources(fuzz_member PRIVATE ../server/embed/no_stacks.c)

target_sources(fuzz_commands PRIVATE script.c)
target_link_libraries(fuzz_commands PRIVATE midge-commands)
foreach(function settings_get cli_now cli_sleep cli_fail cli_note cli_scope_begin cli_scope_end
    cli_socket_connect cli_socket_start_tls cli_socket_write cli_socket_read)
    target_link_options(fuzz_commands PRIVATE -Wl,--wrap=${function})
endforeach()

if(MIDGE_FUZZ)
    midge_warnings_for(mutate.c)
    # Its coverage is of no interest, and tracing its comparisons would cost time.
    set_property(SOURCE mutate.c APPEND PROPERTY COMPILE_OPTIONS -fno-sanitize=fuzzer-no-link)
    target_sources(fuzz_world PRIVATE mutate.c)
    target_sources(fuzz_commands PRIVATE mutate.c)
    target_sources(fuzz_document PRIVATE mutate.c)
elseif(NOT MIDGE_SANITIZE)
    midge_add_test(fuzz_targets fuzz/targets.py check ${CMAKE_BINARY_DIR})
endif()
