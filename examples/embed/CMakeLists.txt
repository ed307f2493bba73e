# Builds the examples against an installed libmidge: cmake -S . -B build -DCMAKE_PREFIX_PATH=PREFIX
cmake_minimum_required(VERSION 4.4)
project(midge-embed-examples LANGUAGES C CXX)
find_package(midge REQUIRED)
add_executable(notes notes.c)
add_executable(fixture fixture.cpp)
target_link_libraries(notes PRIVATE midge::server)
target_link_libraries(fixture PRIVATE midge::server)
