# Completion of midge(1) and its tools for fish.
function __midge_options
    set -l line (commandline -opc)
    test (count $line) -gt 1; and midge completion next -- $line[2..] 2>/dev/null | string match -- '--*'; and return
    set -l words (commandline -opc | string match -v -- '-*')
    midge $words[2..3] --help 2>/dev/null | string match -ra -- '(?<=^|[ ,])--?[a-zA-Z][a-zA-Z_-]*' | sort -u
end
function __midge_subcommands
    set -l words (commandline -opc)
    test (count $words) = 2; and midge $words[2] --help 2>/dev/null | string match -r -- '(?<=^  )[a-z][a-z-]*'
end
function __midge_next
    set -l words (commandline -opc)
    set -e words[1]
    midge completion next -- $words 2>/dev/null | string match -v -- '-*'
end
# A lone dash says that a name belongs here.
function __midge_takes_name
    set -l words (commandline -opc)
    set -e words[1]
    midge completion next -- $words 2>/dev/null | string match -q -- -
end
complete -c midge -n __midge_takes_name -f
complete -c midge -a '(__midge_next)'
complete -c midge -n '__fish_seen_subcommand_from creds' -a '(__midge_subcommands)'
complete -c midge -n __fish_use_subcommand -f
complete -c midge -n '__fish_seen_subcommand_from store' -a 'ls info dump verify repair bench owner set-aside rename system-account move-account make-single restore discard'
complete -c midge -n 'string match -q -- "-*" (commandline -ct)' -a '(__midge_options)'
complete -c midge -o sl -l signal -x -a 'ldm stop quit term reopen reload'
complete -c midge -s c -l config -r -F
