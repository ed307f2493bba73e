# Completion of midge(1) and its tools for fish.
function __midge_options
    midge --help 2>/dev/null | string match -ra -- '(?<=^|[ ,])--?[a-zA-Z_]+' | sort -u
end
complete -c midge -n __fish_use_subcommand -f -a 'decode capture store creds'
complete -c midge -n '__fish_seen_subcommand_from store' -a 'ls info dump verify repair bench owner set-aside rename system-account move-account make-single restore discard'
complete -c midge -n 'string match -q -- "-*" (commandline -ct)' -a '(__midge_options)'
complete -c midge -o sl -l signal -x -a 'ldm stop quit term reopen reload'
complete -c midge -s c -l config -r -F
