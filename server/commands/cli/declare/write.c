/* Prints JSON in the configuration language. */
#include "base/terminal_text.h"
#include "server/commands/cli/bucket.h"
#include "server/commands/cli/declare/declare_private.h"
#include "server/commands/cli/json.h"

#include <stdlib.h>
#include <strings.h>

enum { LIST_WIDTH = 80 };

/* Prints a quoted string. The terminal's \xNN escapes are also valid in the configuration language. */
static void print_text(slice text)
{
    putchar('"');
    while (text.len > 0) {
        size_t plain = 0;
        while (plain < text.len && text.ptr[plain] != '"' && text.ptr[plain] != '\\' &&
               text.ptr[plain] != '\n')
            plain++;
        terminal_escape(stdout, slice_first(text, plain), false);
        if (plain < text.len)
            printf("\\%c", text.ptr[plain] == '\n' ? 'n' : text.ptr[plain]);
        text = slice_from(text, plain + 1);
    }
    putchar('"');
}

/* Returns whether the text can be written as a key, which allows no escapes. */
static bool can_be_key(slice key)
{
    char *shown = NULL;
    size_t len = 0;
    FILE *f = open_memstream(&shown, &len);
    if (f == NULL)
        cli_fail(CLI_FAILED, "out of memory");
    terminal_escape(f, key, false);
    bool same = fclose(f) == 0 && slice_eq(key, slice_make(shown, len));
    free(shown);
    return same && key.len > 0 && strpbrk(cli_str(key), "\"\\") == NULL;
}

/* Returns an object as a list of blocks with a `name` if its keys cannot be written. */
static slice writable(slice object)
{
    bool all = true;
    struct json_list list = json_list_new();
    for (struct json_walk w = json_walk_of(object); all && json_next(&w);)
        all = can_be_key(w.key);
    for (struct json_walk w = json_walk_of(object); !all && json_next(&w);) {
        slice block = json_set(SLICE_LIT("{}"), "name", json_of_text(w.key));
        if (w.value.ptr[0] != '{')
            block = json_set(block, "value", w.value);
        for (struct json_walk member = json_walk_of(w.value); json_next(&member);)
            block = json_set_key(block, member.key, member.value);
        json_list_add(&list, block);
    }
    return all ? object : json_list_end(&list);
}

static void print_members(slice object, int indent);

static void print_value(slice json, int indent)
{
    uint8_t opening = json.len > 0 ? json.ptr[0] : 0;
    if (opening == '"') {
        print_text(json_get_text(json, ""));
    } else if (opening == '{' && json_item_count(json) > 0) {
        puts("{");
        print_members(json, indent + 2);
        printf("%*s}", indent, "");
    } else if (opening == '[' && json_item_count(json) > 0) {
        bool lines = json.len > LIST_WIDTH || json.ptr[1] == '{', first = true;
        putchar('[');
        for (struct json_walk w = json_walk_of(json); json_next(&w); first = false) {
            printf("%s%*s", lines ? "\n" : first ? "" : ", ", lines ? indent + 2 : 0, "");
            print_value(w.value, indent + 2);
        }
        printf("%s%*s]", lines ? "\n" : "", lines ? indent : 0, "");
    } else {
        printf("%.*s", CLI_S(json));
    }
}

static void print_members(slice object, int indent)
{
    for (struct json_walk w = json_walk_of(object); json_next(&w);) {
        const char *key = cli_str(w.key),
                   *quote = bucket_name_is_valid(key) && strcasecmp(key, "include") != 0 ? "" : "\"";
        slice value = w.value.ptr[0] == '{' ? writable(w.value) : w.value;
        printf("%*s%s%s%s%s", indent, "", quote, key, quote,
               slice_starts(value, SLICE_LIT("{")) ? " " : ": ");
        print_value(value, indent);
        putchar('\n');
    }
}

void declared_print(slice json)
{
    puts("# `midge apply FILE` creates and updates these. It deletes nothing, and an omitted field keeps its "
         "value.");
    print_members(json, 0);
}
