# Installs pages of the manual, and keeps their links whole. An installation includes this file, and a script runs it:
#
#     cmake -D TO=DIRECTORY [-D "PAGES=PAGE;PAGE..."] -P cmake/install_pages.cmake
#
# PAGES are paths in the source tree. Without them it installs the whole manual, which has no page for contributors.
# The contents of docs/ lie beside the top directory's pages. A link to a file that is not installed with them becomes
# text that names the file.
cmake_minimum_required(VERSION 4.4)
cmake_path(GET CMAKE_CURRENT_LIST_DIR PARENT_PATH top)

function(installed_path page result)
    string(REGEX REPLACE "^docs/" "" path "${page}")
    set(${result} "${TO}/${path}" PARENT_SCOPE)
endfunction()

# Returns what stands for the link [label](file#anchor) in the installed copy of a page.
function(installed_link page label file anchor result)
    cmake_path(GET page PARENT_PATH directory)
    cmake_path(APPEND directory "${file}" OUTPUT_VARIABLE target)
    cmake_path(NORMAL_PATH target)
    if(target IN_LIST PAGES)
        installed_path("${page}" from)
        installed_path("${target}" to)
        cmake_path(GET from PARENT_PATH from)
        cmake_path(RELATIVE_PATH to BASE_DIRECTORY "${from}")
        set(link "[${label}](${to}${anchor})")
    elseif(NOT EXISTS "${top}/${target}") # a URL, or code that looks like a link
        set(link "[${label}](${file}${anchor})")
    elseif(target MATCHES "^docs/man/") # The label names the man page.
        set(link "${label}")
    elseif(label STREQUAL "`${target}`")
        set(link "${label} in midge's source")
    else()
        set(link "${label} (`${target}` in midge's source)")
    endif()
    set(${result} "${link}" PARENT_SCOPE)
endfunction()

# Markdown has semicolons and brackets, so the text must never be taken for a list.
function(write_page page destination)
    file(READ "${top}/${page}" rest)
    set(text "")
    while(rest MATCHES "\\[([^][]*)\\]\\(([^)# \n]+)(#[^) \n]*)?\\)")
        string(FIND "${rest}" "${CMAKE_MATCH_0}" start)
        string(LENGTH "${CMAKE_MATCH_0}" length)
        installed_link("${page}" "${CMAKE_MATCH_1}" "${CMAKE_MATCH_2}" "${CMAKE_MATCH_3}" link)
        string(SUBSTRING "${rest}" 0 ${start} before)
        string(APPEND text "${before}${link}")
        math(EXPR end "${start} + ${length}")
        string(SUBSTRING "${rest}" ${end} -1 rest)
    endwhile()
    file(WRITE "${destination}" "${text}${rest}")
endfunction()

if(NOT PAGES)
    file(GLOB PAGES LIST_DIRECTORIES false RELATIVE "${top}"
        "${top}/docs/*.md" "${top}/docs/*.png" "${top}/docs/*.svg" "${top}/docs/defects/*.md")
    list(APPEND PAGES README.md CHANGELOG.md SECURITY.md differences.md)
endif()
foreach(page IN LISTS PAGES)
    installed_path("${page}" path)
    set(destination "$ENV{DESTDIR}${path}")
    message(STATUS "Installing: ${destination}")
    cmake_path(GET destination PARENT_PATH directory)
    file(MAKE_DIRECTORY "${directory}")
    if(page MATCHES "\\.md$")
        write_page("${page}" "${destination}")
    else()
        file(COPY_FILE "${top}/${page}" "${destination}")
    endif()
    file(CHMOD "${destination}" PERMISSIONS OWNER_READ OWNER_WRITE GROUP_READ WORLD_READ)
    list(APPEND CMAKE_INSTALL_MANIFEST_FILES "${path}")
endforeach()
