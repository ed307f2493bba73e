# The public library: libmidge-codec, shared and static, made of the objects that the server links, too.
#
# The shared library exports what <midge/*.h> declares. The static one has an object for each source file, so a program
# links only the protocols that it uses, and all its symbols start with codec_. tests/programs/test_library.sh checks both.
include(CMakePackageConfigHelpers)
include(GNUInstallDirs)

# The number in the SONAME. Raise it with every change that breaks programs that were linked before; tools/abi.sh finds
# such changes. Additions keep it. It does not follow the project's version.
set(codec_soversion 2)

file(STRINGS runtime/include/midge/version.h codec_version REGEX "^#define CODEC_VERSION_(MAJOR|MINOR|PATCH) ")
list(TRANSFORM codec_version REPLACE ".* " "")
list(JOIN codec_version . codec_version)
if(NOT codec_version STREQUAL PROJECT_VERSION)
    message(FATAL_ERROR "runtime/include/midge/version.h says ${codec_version}, but the project is ${PROJECT_VERSION}")
endif()

add_library(midge-codec-static STATIC $<TARGET_OBJECTS:midge-codec-objects>)
set_target_properties(midge-codec-static PROPERTIES LINKER_LANGUAGE C OUTPUT_NAME midge-codec EXPORT_NAME codec-static
    ARCHIVE_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/lib)
add_library(midge::codec-static ALIAS midge-codec-static)
set(codec_libraries midge-codec-static)

get_property(can_share GLOBAL PROPERTY TARGET_SUPPORTS_SHARED_LIBS)
if(can_share)
    add_library(midge-codec-shared SHARED $<TARGET_OBJECTS:midge-codec-objects>)
    set_target_properties(midge-codec-shared PROPERTIES LINKER_LANGUAGE C OUTPUT_NAME midge-codec EXPORT_NAME codec
        VERSION ${codec_soversion}.${PROJECT_VERSION} SOVERSION ${codec_soversion}
        LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/lib)
    if(NOT MIDGE_SANITIZE AND CMAKE_SYSTEM_NAME STREQUAL "Linux")
        target_link_options(midge-codec-shared PRIVATE -Wl,-z,defs -Wl,--as-needed) # it names exactly what it needs
    endif()
    add_library(midge::codec ALIAS midge-codec-shared)
    list(APPEND codec_libraries midge-codec-shared)
endif()

foreach(target ${codec_libraries})
    target_include_directories(${target} INTERFACE $<BUILD_INTERFACE:${PROJECT_SOURCE_DIR}/runtime/include>
        $<INSTALL_INTERFACE:${CMAKE_INSTALL_INCLUDEDIR}>)
endforeach()

# ---- install, as the component "codec": library, headers, pkg-config, CMake package, manual, examples ----

install(TARGETS ${codec_libraries} EXPORT midge-codec COMPONENT codec)
install(DIRECTORY runtime/include/midge DESTINATION ${CMAKE_INSTALL_INCLUDEDIR} COMPONENT codec)
file(RELATIVE_PATH codec_up /p/${CMAKE_INSTALL_LIBDIR}/pkgconfig /p)
configure_file(cmake/midge-codec.pc.in ${PROJECT_BINARY_DIR}/lib/midge-codec.pc @ONLY)
install(FILES ${PROJECT_BINARY_DIR}/lib/midge-codec.pc DESTINATION ${CMAKE_INSTALL_LIBDIR}/pkgconfig COMPONENT codec)
set(package_dir ${CMAKE_INSTALL_LIBDIR}/cmake/midge-codec)
# The programs of the guide keep compiling, so a project that asks for an earlier version accepts this one.
write_basic_package_version_file(${PROJECT_BINARY_DIR}/lib/midge-codec-config-version.cmake
    VERSION ${PROJECT_VERSION} COMPATIBILITY AnyNewerVersion)
install(FILES cmake/midge-codec-config.cmake ${PROJECT_BINARY_DIR}/lib/midge-codec-config-version.cmake
    DESTINATION ${package_dir} COMPONENT codec)
install(EXPORT midge-codec FILE midge-codec-targets.cmake NAMESPACE midge:: DESTINATION ${package_dir} COMPONENT codec)

# Installs these pages, or the whole manual if the list is empty. Further arguments go to install().
function(midge_install_pages pages)
    install(CODE "block(PROPAGATE CMAKE_INSTALL_MANIFEST_FILES)
    set(PAGES \"${pages}\")
    set(TO \"${CMAKE_INSTALL_DOCDIR}\")
    cmake_path(ABSOLUTE_PATH TO BASE_DIRECTORY \"\${CMAKE_INSTALL_PREFIX}/\")
    cmake_path(ABSOLUTE_PATH TO) # The prefix may be relative, too.
    include(\"${PROJECT_SOURCE_DIR}/cmake/install_pages.cmake\")
endblock()" ${ARGN})
endfunction()

if(EXISTS ${PROJECT_SOURCE_DIR}/docs)
    midge_install_pages("docs/codec-library.md;docs/codec-reference.md" COMPONENT codec)
endif()
if(EXISTS ${PROJECT_SOURCE_DIR}/examples)
    install(DIRECTORY examples DESTINATION ${CMAKE_INSTALL_DOCDIR} COMPONENT codec PATTERN embed EXCLUDE)
endif()
