# A toolchain file for the codec library on a Cortex-M, without an operating system or a C library:
#     cmake -S . -B build/m4 --toolchain cmake/cortex-m.cmake -DMIDGE_CODEC_ONLY=ON -DMIDGE_CPU=cortex-m4
# It uses arm-none-eabi-gcc or clang. Firmware that passes floats in registers adds -DCMAKE_C_FLAGS=-mfloat-abi=hard.
set(CMAKE_SYSTEM_NAME Generic)
set(CMAKE_SYSTEM_PROCESSOR arm)
set(CMAKE_TRY_COMPILE_TARGET_TYPE STATIC_LIBRARY)
set(CMAKE_BUILD_TYPE MinSizeRel CACHE STRING "")
set(MIDGE_CPU cortex-m4 CACHE STRING "the value of -mcpu")
find_program(CMAKE_C_COMPILER NAMES arm-none-eabi-gcc clang-22 clang REQUIRED)
set(CMAKE_C_COMPILER_TARGET arm-none-eabi) # only clang reads it
add_compile_options(-mcpu=${MIDGE_CPU} -mthumb)
