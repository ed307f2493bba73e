# Completion of midge(1) and its tools for bash. Options are those that the program itself lists.
_midge() {
    local word=${COMP_WORDS[COMP_CWORD]} before=${COMP_WORDS[COMP_CWORD - 1]}
    case $before in
    -c | --config | -P | --pid | -l | --log | --tlscert | --tlskey | --tlscacert)
        compopt -o filenames
        mapfile -t COMPREPLY < <(compgen -f -- "$word")
        return
        ;;
    -sd | --store_dir | --ports_file_dir)
        compopt -o filenames
        mapfile -t COMPREPLY < <(compgen -d -- "$word")
        return
        ;;
    -sl | --signal)
        mapfile -t COMPREPLY < <(compgen -W 'ldm stop quit term reopen reload' -- "$word")
        return
        ;;
    esac
    if [[ $word == -* ]]; then
        mapfile -t COMPREPLY < <(compgen -W "$("$1" --help 2>/dev/null | grep -oE '(^|[ ,])--?[a-zA-Z_]+' | tr -d ' ,')" -- "$word")
    elif [ "$COMP_CWORD" = 1 ]; then
        mapfile -t COMPREPLY < <(compgen -W 'decode capture store creds' -- "$word")
    elif [ "$COMP_CWORD" = 2 ] && [ "$before" = store ]; then
        mapfile -t COMPREPLY < <(compgen -W 'ls info dump verify repair bench owner set-aside rename system-account move-account make-single restore discard' -- "$word")
    else
        compopt -o filenames
        mapfile -t COMPREPLY < <(compgen -f -- "$word")
    fi
}
complete -F _midge midge
