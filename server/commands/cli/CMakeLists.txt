# midge-cli: a program beside the server, which runs it for `midge pub`, `midge stream` and the other client commands.
# `midge creds push` links its connection, too.
file(GLOB_RECURSE sources CONFIGURE_DEPENDS *.c)
midge_warnings_for(${sources})
list(FILTER sources EXCLUDE REGEX "/main_")
add_library(midge-commands STATIC ${sources})
target_link_libraries(midge-commands PUBLIC midge-server)
add_executable(midge-cli main_cli.c)
target_link_libraries(midge-cli PRIVATE midge-commands)
set_target_properties(midge-cli PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
