# midge-cli: a program beside the server, which runs it for `midge pub`, `midge stream` and the other client commands.
# `midge creds push` links its connection, too.
file(GLOB_RECURSE sources CONFIGURE_DEPENDS *.c)
midge_warnings_for(${sources})
list(FILTER sources EXCLUDE REGEX "/main_")
foreach(script bash=midge.bash zsh=_midge fish=midge.fish)
    string(REGEX MATCH "(.*)=(.*)" _ ${script})
    set(from ${CMAKE_SOURCE_DIR}/cmake/package/${CMAKE_MATCH_2})
    set(to ${CMAKE_CURRENT_BINARY_DIR}/completion_${CMAKE_MATCH_1}.c)
    add_custom_command(OUTPUT ${to} DEPENDS ${from} VERBATIM
        COMMAND ${CMAKE_COMMAND} -DFROM=${from} -DTO=${to} -DNAME=completion_${CMAKE_MATCH_1} -P ${CMAKE_SOURCE_DIR}/cmake/page.cmake)
    list(APPEND sources ${to})
endforeach()
add_library(midge-commands STATIC ${sources})
target_link_libraries(midge-commands PUBLIC midge-server)
add_executable(midge-cli main_cli.c)
target_link_libraries(midge-cli PRIVATE midge-commands)
set_target_properties(midge-cli PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
