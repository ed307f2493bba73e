# The same with CMake: cmake -S . -B build -DCMAKE_PREFIX_PATH=/where/it/is/installed
cmake_minimum_required(VERSION 4.4)
project(midge-examples LANGUAGES C)
find_package(midge-codec 0.2 REQUIRED)
foreach(program subjects publish js_publish mqtt_print mqtt_subscribe firewall rewrite)
    add_executable(${program} ${program}.c)
    target_compile_definitions(${program} PRIVATE _DEFAULT_SOURCE)
    target_link_libraries(${program} PRIVATE midge::codec)
endforeach()
