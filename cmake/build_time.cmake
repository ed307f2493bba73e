# What shortens a build without slowing the path of a message.

# Regular expressions for the source files that run for no message: start-up, configuration, handshakes, administration,
# reports and tools. They are compiled with -O1, which takes a fifth less time, or with -Os for the static binaries.
# Under a sanitizer they get -O0, which takes a third of the time. Any other file gets the build's own level.
set(MIDGE_COLD_SOURCES
    "gen/(config|http)\\.c"
    "server/[a-z_]+\\.c"
    "server/(commands|config|http_client|monitor|ocsp|operator|process|system|wiring)/"
    "runtime/account/(auth|callout|certmap|claimed|dn|login|proxies|share_build)\\.c"
    "runtime/base/(config_|descriptors|log_file|log_syslog|zone)"
    "runtime/client/(client_(auth|callout|events|info|verdict|view)|login_record)\\.c"
    "runtime/fabric/.*(auth|dial|handshake|login|remotes|urls|view)\\.c"
    "runtime/identity/"
    "runtime/jetstream/.*(info|repair|view)[a-z_]*\\.c"
    "runtime/jetstream/api/(account|cluster|consumer|list|stream|system|transfer)_calls\\.c"
    "runtime/jetstream/assignments/"
    "runtime/jetstream/config/(consumer_|document|fields|metadata|stream_|tier_)"
    "runtime/jetstream/(catalog|directory)/"
    "runtime/jetstream/node/(account|removal|set_aside_watch)\\.c"
    "runtime/jetstream/node/(backup|clustered|recovery)/"
    "runtime/jetstream/raft_groups/(cluster_id|meta_group|volumes)\\.c"
    "runtime/jetstream/source/(handover|request|verify)\\.c"
    "runtime/mqtt/.*/(convert|layout|login|reaper|restore|takeover|will)"
    "runtime/net/tls_(context|error|name|staple|verify)\\.c"
    "runtime/store/backup_"
    "runtime/store/file/.*/(inventory_check|loss_record|repair)"
    "runtime/tier/(census|claim|reaper|standing)\\.c"
    "runtime/websocket/(handshake|upgrade)\\.c")

# midge_lower_optimization(SOURCE...): adds the lower level to the options of those sources that are cold. The others
# get the options of optimize.cmake.
function(midge_lower_optimization)
    if(MIDGE_SANITIZE MATCHES "^(address|thread)$" AND NOT MIDGE_FUZZ)
        set(level -O0)
    elseif(NOT CMAKE_BUILD_TYPE STREQUAL "Release")
        return()
    elseif(CMAKE_CROSSCOMPILING)
        set(level -Os)
    else()
        set(level -O1)
    endif()
    foreach(source ${ARGN})
        cmake_path(ABSOLUTE_PATH source OUTPUT_VARIABLE path)
        cmake_path(RELATIVE_PATH path BASE_DIRECTORY ${PROJECT_SOURCE_DIR})
        foreach(pattern ${MIDGE_COLD_SOURCES})
            if(path MATCHES "^${pattern}")
                set(path "")
                set_property(SOURCE ${source} APPEND PROPERTY COMPILE_OPTIONS ${level})
                break()
            endif()
        endforeach()
        if(path)
            midge_optimize_source(${source} ${path})
        endif()
    endforeach()
endfunction()

# midge_precompile(LIBRARY): lets the library use the precompiled system headers. ccache does not cache a
# compilation that uses them, so a build with a compiler cache does without.
function(midge_precompile library)
    if(NOT CMAKE_BUILD_TYPE STREQUAL "Release" OR NOT CMAKE_C_COMPILER_ID STREQUAL "GNU" OR MIDGE_HAS_COMPILER_CACHE
        OR MIDGE_PROFILE MATCHES "^(collect|use)$")
        return()
    endif()
    if(NOT TARGET midge-system-headers)
        file(CONFIGURE OUTPUT ${PROJECT_BINARY_DIR}/system_headers.c CONTENT "")
        add_library(midge-system-headers OBJECT ${PROJECT_BINARY_DIR}/system_headers.c)
        target_precompile_headers(midge-system-headers PRIVATE ${PROJECT_SOURCE_DIR}/cmake/system_headers.h)
    endif()
    target_precompile_headers(${library} REUSE_FROM midge-system-headers)
    # Newer versions of gcc reject them for a file with another optimization level, and then read the headers as usual.
    set_target_properties(${library} PROPERTIES PCH_WARN_INVALID OFF)
endfunction()
