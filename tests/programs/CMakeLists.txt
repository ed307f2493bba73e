# The tools, and the toolkit as an installed library.
file(GLOB sources CONFIGURE_DEPENDS test_*.c)
foreach(source ${sources})
    get_filename_component(name ${source} NAME_WE)
    midge_test(${name} ${source})
    target_compile_definitions(${name} PRIVATE MIDGE="$<TARGET_FILE:midge>" MIDGE_CREDS="$<TARGET_FILE:midge-creds>"
        MIDGE_DECODE="$<TARGET_FILE:midge-decode>" MIDGE_STORE="$<TARGET_FILE:midge-store-tool>")
    add_dependencies(${name} programs)
endforeach()
foreach(name test_decode test_msgpack test_resync)
    target_link_libraries(${name} PRIVATE midge-decoding)
endforeach()
target_link_libraries(test_store_tool PRIVATE midge-storing)

midge_add_test(capture tests/programs/test_capture.sh ${CMAKE_BINARY_DIR})
midge_test_properties(capture TIMEOUT 600)

midge_warnings_for(odd_disk.c)
add_library(odd-disk MODULE odd_disk.c)
target_compile_options(odd-disk PRIVATE -fno-sanitize=all -fvisibility=default)
target_link_options(odd-disk PRIVATE -fno-sanitize=all)
midge_add_test(start tests/programs/test_start.sh ${CMAKE_BINARY_DIR} $<TARGET_FILE:odd-disk>)

midge_add_test(foreign_files tests/programs/test_foreign_files.sh ${CMAKE_BINARY_DIR})
midge_add_test(identity tests/programs/test_identity.sh ${CMAKE_BINARY_DIR})

# The installed library is that of a build without sanitizers: a program without them cannot link one with.
if(NOT MIDGE_SANITIZE)
    foreach(test layers recipes gate setup sysroot) # they need no build
        midge_add_test(${test} tests/programs/test_${test}.py)
    endforeach()
    midge_quick(recipes)
    midge_add_test(memory_limits tests/programs/test_memory_limits.py ${CMAKE_BINARY_DIR}) # A sanitizer maps terabytes.
    midge_add_test(memory_floods tests/programs/test_memory_floods.py ${CMAKE_BINARY_DIR})
    set_tests_properties(memory_floods PROPERTIES TIMEOUT 2400)
    midge_add_test(codec_reference tools/codec_reference.py check)
    midge_add_test(dist tests/programs/test_dist.sh ${CMAKE_BINARY_DIR})
    set_tests_properties(dist PROPERTIES TIMEOUT 900)
    midge_add_test(deb tests/programs/test_deb.sh ${CMAKE_BINARY_DIR})
    set_tests_properties(deb PROPERTIES TIMEOUT 900)
    midge_add_test(library tests/programs/test_library.sh ${CMAKE_BINARY_DIR})
    set_tests_properties(library PROPERTIES TIMEOUT 900)
    foreach(test codec_alone codec_promises)
        midge_add_test(${test} tests/programs/test_${test}.sh ${CMAKE_BINARY_DIR})
        set_tests_properties(${test} PROPERTIES TIMEOUT 900)
    endforeach()
endif()

midge_add_test(manual tests/programs/test_manual.py ${CMAKE_BINARY_DIR})
midge_add_test(manual_guides tests/programs/test_guides.py ${CMAKE_BINARY_DIR})
set_tests_properties(manual manual_guides PROPERTIES TIMEOUT 600)
midge_add_test(readme_builds tests/programs/test_guides.py ${CMAKE_BINARY_DIR} --builds)
set_tests_properties(readme_builds PROPERTIES TIMEOUT 1800)

midge_add_test(commands tests/programs/test_commands.py ${CMAKE_BINARY_DIR})
set_tests_properties(commands PROPERTIES TIMEOUT 600)
foreach(part everyday objects declare bench unrecovered risks looking replacing places descriptors why inputs judge)
    midge_add_test(commands_${part} tests/programs/test_commands_${part}.py ${CMAKE_BINARY_DIR})
    set_tests_properties(commands_${part} PROPERTIES TIMEOUT 600)
endforeach()

midge_add_test(recovery tests/programs/test_recovery.py ${CMAKE_BINARY_DIR})
