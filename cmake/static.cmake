# The target midge-static: the server and its tools in one statically linked file, static/midge. It is linked from the
# objects of the ordinary programs, and only on request. tools/static/binaries.sh builds it for each processor.

# Appends to static_libraries what the items link, recursively: our archives by file, other libraries by name.
function(static_collect)
    foreach(item ${ARGN})
        string(REGEX REPLACE "^\\$<LINK_ONLY:(.*)>$" "\\1" item "${item}")
        if(item IN_LIST static_seen)
            continue()
        endif()
        list(APPEND static_seen ${item})
        if(item STREQUAL "PkgConfig::UV")
            pkg_search_module(UV_ARCHIVE QUIET libuv-static libuv)
            list(APPEND static_libraries ${UV_ARCHIVE_STATIC_LIBRARIES})
        elseif(item MATCHES "^PkgConfig::(.*)")
            list(APPEND static_libraries ${${CMAKE_MATCH_1}_STATIC_LIBRARIES})
        elseif(TARGET ${item})
            get_target_property(type ${item} TYPE)
            if(type STREQUAL "STATIC_LIBRARY")
                list(APPEND static_libraries $<TARGET_FILE:${item}>)
            endif()
            get_property(linked TARGET ${item} PROPERTY INTERFACE_LINK_LIBRARIES)
            static_collect(${linked})
        else()
            list(APPEND static_libraries ${item})
        endif()
    endforeach()
    set(static_libraries ${static_libraries} PARENT_SCOPE)
    set(static_seen ${static_seen} PARENT_SCOPE)
endfunction()

# static_tool(NAME PROGRAM [LIBRARY]): links a tool's own code into one object whose only global symbol is tool_NAME, its
# main. So the names of one tool cannot collide with those of another, or of the server.
function(static_tool name program)
    set(object ${CMAKE_BINARY_DIR}/static/${name}.o)
    list(TRANSFORM ARGN REPLACE ".+" "$<TARGET_FILE:\\0>" OUTPUT_VARIABLE archives)
    add_custom_command(OUTPUT ${object} DEPENDS $<TARGET_OBJECTS:${program}> ${ARGN}
        COMMAND ${CMAKE_LINKER} -r -o ${object} $<TARGET_OBJECTS:${program}> ${archives}
        COMMAND ${CMAKE_OBJCOPY} --redefine-sym main=tool_${name} --keep-global-symbol=tool_${name} ${object}
        COMMAND_EXPAND_LISTS VERBATIM COMMENT "Linking static/${name}.o")
    target_sources(midge-static PRIVATE ${object})
endfunction()

# heap_samples.c can stand in front of jemalloc's malloc, but not in front of that of a static C library.
get_target_property(server_sources midge SOURCES)
if(NOT server_sources MATCHES "allocator_jemalloc")
    list(FILTER server_sources EXCLUDE REGEX "heap_samples")
endif()
file(GLOB static_sources CONFIGURE_DEPENDS server/static/*.c)
midge_warnings_for(${static_sources})
add_executable(midge-static EXCLUDE_FROM_ALL ${server_sources} ${static_sources})
set_target_properties(midge-static PROPERTIES OUTPUT_NAME midge RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/static
    MIDGE_LINK_OPTIMIZED ON)
target_include_directories(midge-static PRIVATE $<TARGET_PROPERTY:midge,INCLUDE_DIRECTORIES>)
get_property(prerequisites TARGET midge PROPERTY MANUALLY_ADDED_DEPENDENCIES)
add_dependencies(midge-static midge-server commit ${prerequisites})
static_tool(decode midge-decode midge-decoding)
static_tool(capture midge-capture midge-decoding)
static_tool(store midge-store-tool midge-storing)
static_tool(creds midge-creds midge-commands)
static_tool(cli midge-cli midge-commands)

get_target_property(linked midge LINK_LIBRARIES)
static_collect(${linked} PkgConfig::MSGPACK)
find_library(CURL_ARCHIVE libcurl-http.a) # from tools/static/curl.sh
if(CURL_ARCHIVE)
    set_property(SOURCE server/static/libcurl_linked.c APPEND PROPERTY COMPILE_DEFINITIONS MIDGE_HAS_CURL_ARCHIVE)
    target_link_libraries(midge-static PRIVATE ${CURL_ARCHIVE})
elseif(CMAKE_CROSSCOMPILING)
    message(WARNING "midge-static will make no HTTP requests, because libcurl-http.a was not found")
endif()
target_link_libraries(midge-static PRIVATE -Wl,--start-group ${static_libraries} pcap -Wl,--end-group)
# A position-independent file gets address space randomisation. glibc has no such start-up code for 32-bit ARM.
target_link_options(midge-static PRIVATE $<IF:$<EQUAL:${CMAKE_SIZEOF_VOID_P},8>,-static-pie,-static>
    -Wl,--gc-sections -Wl,--eh-frame-hdr -Wl,-z,relro -Wl,-z,now)

# In a cross build, the tests for `./build.sh cross`.
if(CMAKE_CROSSCOMPILING AND NOT MIDGE_TESTS)
    add_subdirectory(tests/cross EXCLUDE_FROM_ALL)
endif()

# The tests of a release build run the image, where this machine has the archives that the file needs.
if(MIDGE_TESTS AND CMAKE_BUILD_TYPE STREQUAL "Release" AND NOT MIDGE_SANITIZE)
    midge_add_test(portable tools/portable.sh armv7)
    midge_add_test(install_from_git tests/programs/test_install.sh)
    set_tests_properties(portable install_from_git PROPERTIES TIMEOUT 900)
    list(FILTER static_libraries EXCLUDE REGEX "TARGET_FILE|jemalloc")
    file(CONFIGURE OUTPUT ${CMAKE_BINARY_DIR}/has_archives.c CONTENT "int main(void) { return 0; }\n")
    try_compile(has_archives ${CMAKE_BINARY_DIR} ${CMAKE_BINARY_DIR}/has_archives.c
        LINK_OPTIONS -static LINK_LIBRARIES ${static_libraries} pcap)
    if(has_archives)
        set_target_properties(midge-static PROPERTIES EXCLUDE_FROM_ALL OFF)
        midge_add_test(image tests/image/test_image.sh $<TARGET_FILE:midge-static>)
        set_tests_properties(image PROPERTIES TIMEOUT 900 COST 100)
    else()
        midge_skipped_test(image "a static library")
    endif()
endif()
