# Profile-guided and link-time optimization of the code that runs for each message. tools/optimize.sh sets MIDGE_PROFILE.
# Without it, a release build uses the counts in cmake/profile, if they are of its compiler and processor. gcc ignores the
# counts of a function that has changed since, so an old profile only costs speed.
set(MIDGE_PROFILE "" CACHE STRING "empty; 'collect' to count branches; 'use' to optimize by those counts (gcc); 'none'")
if(MIDGE_PROFILE MATCHES "^(collect|use)$" AND NOT CMAKE_C_COMPILER_ID STREQUAL "GNU")
    message(FATAL_ERROR "An optimized build needs gcc. Set MIDGE_OPTIMIZE=OFF for another compiler.")
endif()

string(REGEX MATCH "^[0-9]+\\.[0-9]+" compiler_release "${CMAKE_C_COMPILER_VERSION}")
set(MIDGE_STORED_PROFILE
    ${PROJECT_SOURCE_DIR}/cmake/profile/${CMAKE_C_COMPILER_ID}-${compiler_release}-${CMAKE_SYSTEM_PROCESSOR}.tar.xz CACHE INTERNAL "")
# The counts of a static function name the path of its source, so that must be the same in every checkout.
cmake_path(RELATIVE_PATH PROJECT_SOURCE_DIR BASE_DIRECTORY ${PROJECT_BINARY_DIR} OUTPUT_VARIABLE way_to_sources)
set(profile_hash "")
if(NOT MIDGE_PROFILE AND CMAKE_BUILD_TYPE STREQUAL "Release" AND way_to_sources STREQUAL "../.." AND EXISTS ${MIDGE_STORED_PROFILE})
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${MIDGE_STORED_PROFILE})
    file(SHA256 ${MIDGE_STORED_PROFILE} profile_hash)
endif()
if(profile_hash AND NOT profile_hash STREQUAL MIDGE_UNPACKED_PROFILE)
    file(GLOB_RECURSE counts ${PROJECT_BINARY_DIR}/CMakeFiles/*.gcda)
    foreach(file ${counts})
        file(REMOVE ${file})
    endforeach()
    file(ARCHIVE_EXTRACT INPUT ${MIDGE_STORED_PROFILE} DESTINATION ${PROJECT_BINARY_DIR} TOUCH)
endif()
set(MIDGE_UNPACKED_PROFILE "${profile_hash}" CACHE INTERNAL "")
if(profile_hash)
    file(GLOB_RECURSE counts ${PROJECT_BINARY_DIR}/CMakeFiles/*.gcda)
    foreach(file ${counts})
        string(REGEX REPLACE "^.*\\.dir/(.*)\\.gcda$" "\\1" path ${file})
        set(counts_of_${path} ${file})
    endforeach()
endif()

set(MIDGE_HAS_COMPILER_CACHE "${CMAKE_C_COMPILER_LAUNCHER}")
if(profile_hash OR MIDGE_PROFILE MATCHES "^(collect|use)$")
    list(PREPEND CMAKE_C_COMPILER_LAUNCHER ${PROJECT_SOURCE_DIR}/cmake/relative_paths.sh ${PROJECT_SOURCE_DIR} ${way_to_sources})
endif()

# The objects also hold machine code. Tools, tests and libraries link that, which saves a minute for each of them.
if(MIDGE_PROFILE STREQUAL "collect")
    # The sysroot of a static build has the libgcov of another gcc.
    execute_process(COMMAND ${CMAKE_C_COMPILER} -print-file-name=libgcov.a OUTPUT_VARIABLE gcov OUTPUT_STRIP_TRAILING_WHITESPACE)
    string(APPEND CMAKE_C_STANDARD_LIBRARIES " ${gcov}")
elseif(MIDGE_PROFILE STREQUAL "use")
    add_link_options($<IF:$<BOOL:$<TARGET_PROPERTY:MIDGE_LINK_OPTIMIZED>>,-flto=auto,-fno-lto> -Wno-stringop-overflow)
endif()

# midge_optimize_source(SOURCE PATH): adds the options for a source that is not cold. PATH is relative to the project.
function(midge_optimize_source source path)
    if(NOT path MATCHES "^(gen|runtime)/" OR NOT (MIDGE_PROFILE MATCHES "^(collect|use)$" OR counts_of_${path}))
        return()
    elseif(MIDGE_PROFILE STREQUAL "collect")
        set_property(SOURCE ${source} APPEND PROPERTY COMPILE_OPTIONS -fprofile-generate -fno-profile-values)
        return()
    endif()
    # Threads lose some counts.
    set(options -fprofile-use -fprofile-correction -Wno-missing-profile)
    # A core publish runs a thousand times as often as a replicated one, whose code must count as hot too.
    list(APPEND options --param=hot-bb-count-fraction=1000000)
    # A function that no load calls is optimized as usual, but for size where it mostly waits for peers or an object store.
    if(NOT path MATCHES "^runtime/(raft/|tier/|mqtt/(node/|retained/sync)|jetstream/(api|group_log|node|raft_groups)/)")
        list(APPEND options -fprofile-partial-training)
    endif()
    # Subjects and numbers are short. Unrolled loops and inlined copies of their average length cost more than they save.
    list(APPEND options -fno-profile-values -fno-vpt -fno-unroll-loops -fno-peel-loops -fno-tree-vectorize)
    # These passes would also duplicate the code that no load runs.
    list(APPEND options -fno-tracer -fno-unswitch-loops -fno-split-loops -fno-ipa-cp-clone -fno-tree-loop-distribution)
    # gcc warns about the copies that it makes of a path on which CONTAINER_OF gets NULL. Other builds keep the warning.
    list(APPEND options -Wno-stringop-overflow)
    if(counts_of_${path})
        # Some tests compile the source again, into targets that have no counts.
        string(REGEX REPLACE "^.*/([^/]+)\\.dir/.*$" "\\1" target ${counts_of_${path}})
        list(TRANSFORM options REPLACE ".+" "$<$<STREQUAL:$<TARGET_PROPERTY:NAME>,${target}>:\\0>")
        list(APPEND options -Wno-coverage-mismatch)
        set_property(SOURCE ${source} APPEND PROPERTY OBJECT_DEPENDS ${counts_of_${path}})
    elseif(NOT path MATCHES "^(gen|runtime/codec)/") # The installed codec library must not depend on one version of gcc.
        list(APPEND options -flto -ffat-lto-objects)
    endif()
    set_property(SOURCE ${source} APPEND PROPERTY COMPILE_OPTIONS ${options})
endfunction()
