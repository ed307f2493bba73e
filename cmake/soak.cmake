# The test of the seeds that have ever failed.
if(NOT MIDGE_SANITIZE STREQUAL "thread")
    midge_add_test(failed_seeds tests/sim/seed.sh ${CMAKE_BINARY_DIR})
endif()
