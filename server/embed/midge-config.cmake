# find_package(midge) gives the target midge::server.
include(${CMAKE_CURRENT_LIST_DIR}/midge-targets.cmake)
