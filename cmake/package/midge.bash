# Completion of midge(1) and its tools for bash. Options are those that the program itself lists.
_midge() {
    local word=${COMP_WORDS[COMP_CWORD]} before=${COMP_WORDS[COMP_CWORD - 1]}
    local all
    # This fails on a line for the server or for a tool that is no client command.
    if all=$("$1" completion next -- "${COMP_WORDS[@]:1:COMP_CWORD-1}" 2>/dev/null) && [[ $COMP_CWORD != 1 || $word != -* ]]; then
        local files=yes
        ! grep -qx -- - <<<"$all" || files=no # A lone dash says that a name belongs here.
        all=$(grep -vx -- - <<<"$all")
        [[ $word == -* ]] || all=$(grep -v '^-' <<<"$all")
        mapfile -t COMPREPLY < <(compgen -W "$(grep -E '^[[:alnum:]_.-]+$' <<<"$all")" -- "$word")
        [ ${#COMPREPLY[@]} -gt 0 ] || [ $files = no ] || compopt -o default
        return
    fi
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
        local help=("$1" --help)
        [[ $COMP_CWORD == 1 || ${COMP_WORDS[1]} == -* ]] || help=("$1" "${COMP_WORDS[1]}" --help)
        mapfile -t COMPREPLY < <(compgen -W "$("${help[@]}" 2>/dev/null | grep -oE '(^|[ ,])--?[a-zA-Z][a-zA-Z_-]*' | tr -d ' ,')" -- "$word")
    elif [ "$COMP_CWORD" = 2 ] && [ "$before" = store ]; then
        mapfile -t COMPREPLY < <(compgen -W 'ls info dump verify repair bench owner set-aside rename system-account move-account make-single restore discard' -- "$word")
    elif [ "$COMP_CWORD" = 2 ] && [ "$before" = creds ]; then
        mapfile -t COMPREPLY < <(compgen -W "$("$1" creds --help | grep -oE '^  [a-z]+')" -- "$word")
    else
        compopt -o filenames
        mapfile -t COMPREPLY < <(compgen -f -- "$word")
    fi
}
complete -F _midge midge
