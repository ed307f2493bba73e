# The whole build when MIDGE_CODEC_ONLY is set: libmidge-codec and its headers. It looks for no other library.
if(PROJECT_IS_TOP_LEVEL AND NOT CMAKE_BUILD_TYPE AND NOT CMAKE_CONFIGURATION_TYPES)
    set(CMAKE_BUILD_TYPE Release CACHE STRING "Release, Debug, RelWithDebInfo or MinSizeRel" FORCE)
endif()
# The library is also built by the compilers of microcontrollers and of other projects, so it stays C17.
set(CMAKE_C_STANDARD 17)
include(cmake/grammar.cmake)
include(cmake/modules.cmake)
midge_public_codec()
