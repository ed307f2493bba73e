# How modules, programs and tests are compiled. MIDGE_WERROR makes warnings errors; generated code is exempt from
# the warnings that Ragel and re2c output cannot meet.
if(MIDGE_WERROR)
    set(werror -Werror)
endif()
set(MIDGE_WARNINGS -Wall -Wextra -Wpedantic -Wshadow -Wconversion -Wstrict-prototypes -Wmissing-prototypes
    -Wvla -Wpointer-arith -Wwrite-strings -Wundef ${werror})
set(MIDGE_GEN_WARNINGS -Wall -Wextra ${werror} -Wno-implicit-fallthrough -Wno-unused-const-variable
    -Wno-unused-label -Wno-unused-variable -Wno-sign-compare)
add_compile_definitions(_GNU_SOURCE)
if(CMAKE_SIZEOF_VOID_P EQUAL 4)
    # time_t stays as wide as the system has it, because OpenSSL and libpcap pass it through their interfaces.
    add_compile_definitions(_FILE_OFFSET_BITS=64)
endif()
if(MIDGE_SANITIZE STREQUAL "address")
    add_compile_options(-fsanitize=address,undefined -fno-sanitize-recover=all -fno-omit-frame-pointer
        -gline-tables-only -O1)
    add_link_options(-fsanitize=address,undefined)
elseif(MIDGE_SANITIZE STREQUAL "thread")
    add_compile_options(-fsanitize=thread -fno-omit-frame-pointer -gline-tables-only -O1)
    add_link_options(-fsanitize=thread)
elseif(MIDGE_SANITIZE STREQUAL "coverage")
    # Relocated counters lie in a mapped file, so the counts of a server survive its kill. Without atomic updates, a
    # race would make an untaken branch look taken, because most counts are differences of two counters.
    add_compile_options(-fprofile-instr-generate -fcoverage-mapping -fprofile-update=atomic
        "SHELL:-mllvm -runtime-counter-relocation" -g0 -O1)
    add_link_options(-fprofile-instr-generate)
endif()
# The default linker takes minutes for the instrumented test programs.
find_program(MIDGE_MOLD ld.mold)
if(MIDGE_MOLD AND MIDGE_SANITIZE AND NOT MIDGE_FUZZ)
    string(APPEND CMAKE_EXE_LINKER_FLAGS " -fuse-ld=mold")
endif()
if(MIDGE_FUZZ)
    # The harnesses steer by the coverage of everything they reach.
    add_compile_options(-fsanitize=fuzzer-no-link)
endif()
if(CMAKE_BUILD_TYPE STREQUAL "Release")
    # With -fPIC alone, gcc inlines no exported function, because another library might replace it.
    add_compile_options(-pipe -ffunction-sections -fno-semantic-interposition)
    if(CMAKE_C_COMPILER_ID STREQUAL "GNU" AND CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64")
        # gcc clears and copies structs by `rep stos` and `rep movs`, whose start alone takes longer than 200 bytes
        # in a loop: 13 of the 55 ns that a message took.
        add_compile_options(-mmemset-strategy=vector_loop:512:noalign,libcall:-1:noalign
            -mmemcpy-strategy=vector_loop:512:noalign,libcall:-1:noalign)
    endif()
endif()

include(${CMAKE_CURRENT_LIST_DIR}/optimize.cmake)
include(${CMAKE_CURRENT_LIST_DIR}/build_time.cmake)

set_source_files_properties(${GEN_SOURCES} PROPERTIES COMPILE_OPTIONS "${MIDGE_GEN_WARNINGS}")
midge_lower_optimization(${GEN_SOURCES})

function(midge_warnings_for)
    foreach(src ${ARGN})
        set_source_files_properties(${src} PROPERTIES COMPILE_OPTIONS "${MIDGE_WARNINGS}")
    endforeach()
    midge_lower_optimization(${ARGN})
endfunction()

# The public library: runtime/codec and the grammars, without the server's own. Its objects export only the
# symbols that <midge/*.h> marks with CODEC_API. runtime/codec/install.cmake makes the libraries of them.
macro(midge_public_codec)
    file(GLOB codec_sources CONFIGURE_DEPENDS runtime/codec/*.c)
    set(public_gen ${GEN_SOURCES})
    list(FILTER public_gen EXCLUDE REGEX "${SERVER_GRAMMARS}")
    midge_warnings_for(${codec_sources})
    add_library(midge-codec-objects OBJECT ${codec_sources} ${public_gen})
    set_target_properties(midge-codec-objects PROPERTIES C_VISIBILITY_PRESET hidden)
    target_include_directories(midge-codec-objects PUBLIC runtime/include runtime)
    target_compile_options(midge-codec-objects PRIVATE -ffunction-sections -fdata-sections)
    if(CMAKE_SYSTEM_NAME STREQUAL "Generic") # no operating system
        target_compile_options(midge-codec-objects PRIVATE -ffreestanding)
        set_target_properties(midge-codec-objects PROPERTIES POSITION_INDEPENDENT_CODE OFF)
    endif()
    include(runtime/codec/install.cmake)
endmacro()

# midge-codec is what the server links: the objects of the public library, the server's own grammars and runtime/base.
macro(midge_codec_library)
    midge_public_codec()
    file(GLOB base_sources CONFIGURE_DEPENDS runtime/base/*.c)
    midge_warnings_for(${base_sources})
    set(server_gen ${GEN_SOURCES})
    list(FILTER server_gen INCLUDE REGEX "${SERVER_GRAMMARS}")
    add_library(midge-codec STATIC ${base_sources} ${server_gen} $<TARGET_OBJECTS:midge-codec-objects>)
    target_include_directories(midge-codec PUBLIC runtime/include runtime)
    target_link_libraries(midge-codec PUBLIC Threads::Threads m PRIVATE PkgConfig::OPENSSL)
    midge_precompile(midge-codec)
endmacro()

# midge_module(NAME DEPENDS targets... LINK libraries...): runtime/NAME as a static library midge-NAME.
function(midge_module name)
    cmake_parse_arguments(M "" "" "DEPENDS;LINK" ${ARGN})
    file(GLOB_RECURSE sources CONFIGURE_DEPENDS runtime/${name}/*.c)
    if(sources)
        midge_warnings_for(${sources})
        add_library(midge-${name} STATIC ${sources})
        target_include_directories(midge-${name} PUBLIC runtime)
        target_link_libraries(midge-${name} PUBLIC ${M_DEPENDS} ${M_LINK})
        midge_precompile(midge-${name})
    else()
        add_library(midge-${name} INTERFACE)
        target_link_libraries(midge-${name} INTERFACE ${M_DEPENDS} ${M_LINK})
    endif()
endfunction()

include(${CMAKE_CURRENT_LIST_DIR}/allocator.cmake)
include(${CMAKE_CURRENT_LIST_DIR}/test_plan.cmake)
include(${CMAKE_CURRENT_LIST_DIR}/test_programs.cmake)

# midge_list_console(DIRECTORY OUTPUT): writes the table console_files (server/console/console.h), which embeds the files
# of the directory. index.html gets the path "/".
function(midge_list_console directory output)
    set(type.html "text/html; charset=utf-8")
    set(type.css "text/css; charset=utf-8")
    set(type.js "text/javascript; charset=utf-8")
    set(type.svg "image/svg+xml")
    file(GLOB_RECURSE paths CONFIGURE_DEPENDS RELATIVE ${directory}
        ${directory}/*.html ${directory}/*.css ${directory}/*.js ${directory}/*.svg)
    foreach(path ${paths})
        cmake_path(GET path EXTENSION LAST_ONLY extension)
        string(MAKE_C_IDENTIFIER "file_${path}" name)
        string(APPEND arrays "static const uint8_t ${name}[] = {\n#embed \"${directory}/${path}\"\n};\n")
        string(REGEX REPLACE "^index\\.html$" "" path ${path})
        string(APPEND rows "    {\"/${path}\", \"${type${extension}}\", {${name}, sizeof ${name}}},\n")
    endforeach()
    file(CONFIGURE OUTPUT ${output} @ONLY CONTENT [[
/* The word __TIME__ keeps ccache out of its direct mode, which misses a change of an embedded file. */
#include "server/console/console.h"
@arrays@const struct websocket_file console_files[] = {
@rows@};
const size_t console_file_count = sizeof console_files / sizeof console_files[0];
]])
endfunction()

# midge_program(NAME FOLDER DEPENDS targets...): FOLDER/*.c but main.c, and those of its parts, are a library
# that tests link, too.
function(midge_program name folder)
    cmake_parse_arguments(M "" "" "DEPENDS" ${ARGN})
    file(GLOB sources CONFIGURE_DEPENDS ${folder}/*.c)
    foreach(part config console http_client monitor ocsp oidc operator process s3 system wiring)
        file(GLOB part_sources CONFIGURE_DEPENDS ${folder}/${part}/*.c)
        list(APPEND sources ${part_sources})
    endforeach()
    list(REMOVE_ITEM sources ${CMAKE_SOURCE_DIR}/${folder}/main.c)
    midge_list_console(${CMAKE_SOURCE_DIR}/${folder}/console/page ${CMAKE_BINARY_DIR}/console_files.c)
    list(APPEND sources ${CMAKE_BINARY_DIR}/console_files.c)
    midge_warnings_for(${sources} ${CMAKE_SOURCE_DIR}/${folder}/main.c)
    if(sources)
        add_library(midge-${folder} STATIC ${sources})
        target_include_directories(midge-${folder} PUBLIC ${CMAKE_SOURCE_DIR} runtime)
        target_link_libraries(midge-${folder} PUBLIC ${M_DEPENDS})
        midge_precompile(midge-${folder})
    else()
        add_library(midge-${folder} INTERFACE)
        target_link_libraries(midge-${folder} INTERFACE ${M_DEPENDS})
    endif()
    if(EXISTS ${CMAKE_SOURCE_DIR}/${folder}/main.c)
        add_executable(${name} ${folder}/main.c)
        midge_allocator(${name})
        target_link_libraries(${name} PRIVATE midge-${folder})
        set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR} MIDGE_LINK_OPTIMIZED ON)
        if(CMAKE_BUILD_TYPE STREQUAL "Release" AND CMAKE_C_COMPILER_ID STREQUAL "GNU")
            target_link_options(${name} PRIVATE -Wl,--gc-sections -Wl,-z,now)
        endif()
    endif()
endfunction()
