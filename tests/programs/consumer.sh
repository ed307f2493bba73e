# shellcheck shell=bash
# consumer.sh: builds and runs tests/programs/consumer, another project that uses the codec library. Source it after check.sh.

# quietly COMMAND...: shows the command's output only if it fails.
quietly() {
    local output
    output=$("$@" 2>&1) || { tail -n 40 <<<"$output" && return 1; }
}

prints_subjects() { # prints_subjects PROGRAM
    [ "$(printf 'CONNECT {"headers":true}\r\nHPUB a 12 12\r\nNATS/1.0\r\n\r\n\r\nPUB b 0\r\n\r\n' | "$1")" = $'a\nb' ]
}

runs_from_cxx() { [ "$("$1")" = 'PUB a r 2 | 7 | S 12' ]; } # runs_from_cxx PROGRAM

# check_consumer WHAT DIRECTORY CMAKE_ARGUMENT...
check_consumer() {
    local what=$1 directory=$2
    shift 2
    check "$what: a project configures" quietly cmake -S tests/programs/consumer -B "$directory" -G Ninja "$@"
    check "$what: it builds" quietly cmake --build "$directory" -j 2
    check "$what: its C program runs" prints_subjects "$directory/subjects"
    check "$what: its C++ program runs" runs_from_cxx "$directory/from_cxx"
}
