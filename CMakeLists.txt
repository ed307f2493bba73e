# midge: a NATS server in C.
# Each folder is a module that is picked up whole: a new .c, grammar or test needs no line here.
cmake_minimum_required(VERSION 4.4)
project(midge VERSION 0.7.0 LANGUAGES C)

set(CMAKE_C_STANDARD 23)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)

set(MIDGE_SANITIZE "" CACHE STRING "empty, 'address' (with undefined), 'thread' or 'coverage'")
option(MIDGE_TESTS "build tests, benches and fuzz harnesses" ON)
option(MIDGE_WERROR "treat compiler warnings as errors" OFF)
option(MIDGE_FUZZ "build the libFuzzer harnesses (clang)" OFF)
string(COMPARE NOTEQUAL "${CMAKE_SOURCE_DIR}" "${PROJECT_SOURCE_DIR}" is_subproject)
option(MIDGE_CODEC_ONLY "build only the codec library, which needs no other library" ${is_subproject})
if(MIDGE_CODEC_ONLY)
    include(cmake/codec_only.cmake)
    return()
endif()
if((CMAKE_C_COMPILER_ID STREQUAL "GNU" AND CMAKE_C_COMPILER_VERSION VERSION_LESS 16) OR
   (CMAKE_C_COMPILER_ID STREQUAL "Clang" AND CMAKE_C_COMPILER_VERSION VERSION_LESS 22))
    message(FATAL_ERROR "midge needs gcc 16 or clang 22, but ${CMAKE_C_COMPILER} has version ${CMAKE_C_COMPILER_VERSION}. "
        "Set CC to a newer compiler, and delete this build directory.")
endif()

include(cmake/grammar.cmake)
include(cmake/modules.cmake)

find_package(PkgConfig REQUIRED)
pkg_check_modules(UV REQUIRED IMPORTED_TARGET libuv)
pkg_check_modules(SODIUM REQUIRED IMPORTED_TARGET libsodium)
pkg_check_modules(OPENSSL REQUIRED IMPORTED_TARGET openssl)
pkg_check_modules(ZLIB REQUIRED IMPORTED_TARGET zlib)
pkg_check_modules(CURL REQUIRED libcurl>=7.66) # only its headers: server/http_client/libcurl.h
pkg_search_module(MSGPACK REQUIRED IMPORTED_TARGET msgpack-c msgpack) # for the tools; version 6 renamed the module
# Debian 13's msgpack-c.pc names the relative directory "include", which CMake refuses.
list(FILTER MSGPACK_INCLUDE_DIRS INCLUDE REGEX "^/")
set_property(TARGET PkgConfig::MSGPACK PROPERTY INTERFACE_INCLUDE_DIRECTORIES ${MSGPACK_INCLUDE_DIRS})
find_package(Threads REQUIRED)
include(cmake/highwayhash.cmake)

# The floors, lowest first: a module may link only what stands above it in this list.
midge_codec_library()
midge_module(net     DEPENDS midge-codec LINK PkgConfig::UV PkgConfig::OPENSSL Threads::Threads)
midge_module(interest DEPENDS midge-codec LINK Threads::Threads)
midge_module(identity DEPENDS midge-codec LINK PkgConfig::OPENSSL PkgConfig::SODIUM)
midge_module(account DEPENDS midge-identity midge-interest midge-codec LINK crypt PkgConfig::OPENSSL PkgConfig::SODIUM)
midge_module(store   DEPENDS midge-codec LINK ${HIGHWAYHASH_LIBRARIES} PkgConfig::OPENSSL PkgConfig::SODIUM Threads::Threads)
midge_module(tier    DEPENDS midge-store midge-codec)
midge_module(raft    DEPENDS midge-store midge-net midge-codec)
midge_module(delivery DEPENDS midge-account midge-interest midge-net midge-codec LINK PkgConfig::ZLIB)
midge_module(websocket DEPENDS midge-net midge-codec LINK PkgConfig::ZLIB)
midge_module(client  DEPENDS midge-websocket midge-delivery midge-account midge-interest midge-net midge-codec)
midge_module(fabric  DEPENDS midge-client midge-delivery midge-account midge-interest midge-net midge-codec)
midge_module(jetstream DEPENDS midge-delivery midge-account midge-raft midge-tier midge-store midge-interest midge-net midge-codec)
midge_module(mqtt    DEPENDS midge-jetstream midge-fabric midge-client midge-store midge-delivery midge-account midge-interest midge-net midge-codec)
# The one way up: delivery, fabric and jetstream call runtime/mqtt/hooks.h. GNU ld reads each archive of this cycle only
# once in a pass, so it may need a pass for each.
target_link_libraries(midge-delivery PUBLIC midge-mqtt)
set_property(TARGET midge-mqtt PROPERTY LINK_INTERFACE_MULTIPLICITY 5)
midge_module(http    DEPENDS midge-jetstream midge-client midge-websocket midge-delivery midge-account midge-net midge-codec)
midge_program(midge server DEPENDS midge-http midge-mqtt midge-jetstream midge-fabric midge-client midge-websocket midge-delivery
    midge-raft midge-store midge-account midge-interest midge-net midge-codec PkgConfig::ZLIB ${CMAKE_DL_LIBS})
target_include_directories(midge-server SYSTEM PRIVATE ${CURL_INCLUDE_DIRS})

pkg_check_modules(PCAP QUIET libpcap)
option(MIDGE_DECODE "build midge decode and midge capture, which need libpcap" ${PCAP_FOUND})
if(MIDGE_DECODE OR MIDGE_TESTS)
    add_subdirectory(server/commands/decode)
    set(decode_programs midge-decode midge-capture)
else()
    message(STATUS "Building without midge decode and midge capture: they need libpcap and -DMIDGE_DECODE=ON")
endif()
# Debug and sanitizer builds abort on a blocking call from a connection loop.
set_property(SOURCE server/server.c APPEND PROPERTY COMPILE_DEFINITIONS $<$<CONFIG:Debug>:MIDGE_CHECKED>)

add_subdirectory(server/commands/store)
add_subdirectory(server/commands/cli)
add_subdirectory(server/commands/creds)
include(cmake/version.cmake)
include(cmake/install.cmake)

add_custom_target(programs DEPENDS midge ${decode_programs} midge-store-tool midge-creds midge-cli)
add_custom_target(product DEPENDS programs midge-codec-shared midge-codec-static)

option(MIDGE_EMBED "build libmidge, the server as a shared library" ON)
if(MIDGE_EMBED)
    add_subdirectory(server/embed)
endif()

if(MIDGE_TESTS)
    enable_testing()
    add_subdirectory(tests)
    add_subdirectory(fuzz)
endif()
if(decode_programs)
    include(cmake/static.cmake)
endif()
if(MIDGE_TESTS)
    midge_write_test_targets()
endif()
