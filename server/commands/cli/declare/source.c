/* Parses a declaration file, and keeps its text. */
#include "base/arena.h"
#include "base/config_lex.h"
#include "base/text_file.h"
#include "server/commands/cli/arguments.h"
#include "server/commands/cli/declare/declare_private.h"
#include "server/commands/cli/json.h"

#include <ctype.h>
#include <errno.h>
#include <unistd.h>

enum { NESTING_MAX = 32 };

struct file {
    struct file *next;
    const char *path;
    slice *lines;
    size_t count;
    bool is_json;
};

static struct arena *arena; /* Holds the parsed tree. */
static struct file *files;

static slice text_of(const char *path, const char *shown)
{
    slice text;
    int rc = text_file_decode(cli_copy(cli_read_file(path, CFG_BYTES_MAX)), arena, &text);
    if (rc != 0)
        cli_fail(CLI_USAGE, "%s is %s", shown,
                 rc == -EILSEQ ? TEXT_FILE_INVALID : "too large for the memory");
    struct file *f = cli_alloc(sizeof *f);
    size_t count = 1;
    for (size_t i = 0; i < text.len; i++)
        count += text.ptr[i] == '\n';
    *f = (struct file){files, shown, cli_alloc(count * sizeof(slice)), 0, json_is_object(text)};
    for (slice rest = text; rest.len > 0;)
        f->lines[f->count++] = cli_split(&rest, '\n');
    files = f;
    return text;
}

/* Fails if the key is repeated. The language lets a repeated key replace the first, which here would silently
 * drop streams. */
static void refuse_repeat(const struct cfg_map *seen, slice key, const char *path, int line)
{
    const struct cfg_value *first = cfg_get(seen, key);
    if (first != NULL)
        cli_fail(CLI_USAGE, "%s:%d: %.*s is given twice; see %.*s", path, line, CLI_S(key),
                 CLI_S(source_place(first)));
}

static void remember(struct cfg_map *map, slice key, struct cfg_value *v)
{
    if (!cfg_set(map, key, v, arena))
        cli_fail(CLI_FAILED, "out of memory");
}

/* Fails if a block has a key twice. The text must have been parsed, which bounds its nesting and includes.
 * `seen` has a map for each level. A variable at the top level may be set again. */
static void check_repeats(const char *path, slice text, struct cfg_map *seen, size_t depth)
{
    struct cfg_lexer *lexer = cli_alloc(sizeof *lexer);
    const char *slash = strrchr(path, '/');
    cfg_lexer_init(lexer, text, arena);
    for (struct cfg_item i; (i = cfg_lexer_next(lexer)).type != CFG_ITEM_END && i.type != CFG_ITEM_ERROR;) {
        if (i.type == CFG_ITEM_MAP_START && ++depth == NESTING_MAX)
            cli_fail(CLI_USAGE, "%s:%d: the values are nested too deeply", path, i.line);
        if (i.type == CFG_ITEM_MAP_START) {
            seen[depth] = (struct cfg_map){.count = 0};
        } else if (i.type == CFG_ITEM_MAP_END && depth > 0) {
            depth--;
        } else if (i.type == CFG_ITEM_INCLUDE) {
            const char *other = cli_str(
                cli_format("%.*s%.*s", slash != NULL ? (int)(slash + 1 - path) : 0, path, CLI_S(i.text)));
            if (access(other, R_OK) == 0)
                check_repeats(other, text_of(other, other), seen, depth);
        } else if (i.type == CFG_ITEM_KEY &&
                   (depth > 0 || names_have("streams buckets object_stores", i.text))) {
            struct cfg_value *place = cli_alloc(sizeof *place);
            *place = (struct cfg_value){.file = path, .line = i.line};
            refuse_repeat(&seen[depth], i.text, path, i.line);
            remember(&seen[depth], i.text, place);
        }
    }
}

struct position {
    const char *path;
    const uint8_t *at;
    int line;
};

/* The configuration language lacks JSON's null and \u escapes, so JSON becomes a tree directly. */
static struct cfg_value *tree_of_json(slice json, struct position *p, int depth)
{
    struct cfg_value *v = cli_alloc(sizeof *v);
    for (; p->at < json.ptr; p->at++)
        p->line += *p->at == '\n';
    *v = (struct cfg_value){.type = CFG_FLOAT, .file = p->path, .line = p->line};
    while (isspace(json.ptr[0]))
        json = slice_from(json, 1);
    if (depth == NESTING_MAX)
        cli_fail(CLI_USAGE, "%s:%d: the values are nested too deeply", p->path, p->line);
    if (json.ptr[0] == '"') {
        v->type = CFG_STRING;
        v->string = json_get_text(json, "");
        /* Skip the checks of the source line: a JSON string always has quotes, and its escapes may look
         * different there. */
        v->bare = true;
    } else if (json.ptr[0] == 't' || json.ptr[0] == 'f') {
        v->type = CFG_BOOL;
        v->boolean = json.ptr[0] == 't';
    } else if (slice_eq(json_of_int(json_get_int(json, "")), json)) {
        v->type = CFG_INTEGER;
        v->integer = json_get_int(json, "");
    } else if (json.ptr[0] == '{') {
        v->type = CFG_MAP;
        v->map = cli_alloc(sizeof *v->map);
    } else if (json.ptr[0] == '[') {
        v->type = CFG_LIST;
        v->list = cli_alloc(sizeof *v->list);
        v->list->items = cli_alloc(json_item_count(json) * sizeof(struct cfg_value *));
    }
    for (struct json_walk w = json_walk_of(json); json_next(&w);) {
        if (v->type == CFG_LIST) {
            v->list->items[v->list->count++] = tree_of_json(w.value, p, depth + 1);
        } else if (!slice_eq_str(w.value, "null")) {
            struct cfg_value *member = tree_of_json(w.value, p, depth + 1);
            refuse_repeat(v->map, w.key, p->path, member->line);
            remember(v->map, w.key, member);
        }
    }
    return v;
}

/* YAML has lines that end with the colon after a key, and may begin with three dashes. */
static bool looks_like_yaml(const struct file *f)
{
    for (size_t i = 0; i < f->count; i++) {
        slice line = f->lines[i];
        if (slice_eq_str(line, "---") ||
            (line.len > 1 && isalpha(line.ptr[0]) && line.ptr[line.len - 1] == ':'))
            return true;
    }
    return false;
}

const struct cfg_value *source_parse(const char *path)
{
    const char *shown = strcmp(path, "-") == 0 ? "(standard input)" : path;
    slice error = SLICE_EMPTY;
    if (arena == NULL)
        arena = arena_new(0);
    slice text = text_of(path, shown);
    if (text.len == 0) /* A failed export leaves an empty file. */
        cli_fail(CLI_USAGE, "%s is empty", shown);
    if (files->is_json)
        return tree_of_json(text, &(struct position){shown, text.ptr, 1}, 0);
    const struct cfg_value *root = cfg_parse(&cfg_source_system, shown, text, arena, &error);
    if (root == NULL)
        cli_fail(CLI_USAGE, "%s: %.*s%s", shown, CLI_S(error),
                 looks_like_yaml(files) ? "; this looks like YAML, but the file must be JSON or in the "
                                          "server's configuration language, with blocks in { }"
                                        : "");
    check_repeats(shown, text, cli_alloc(NESTING_MAX * sizeof(struct cfg_map)), 0);
    return root;
}

slice source_place(const struct cfg_value *v)
{
    return v->file == NULL ? SLICE_LIT("a variable") : cli_format("%s:%d", v->file, v->line);
}

static bool is_quote(int c)
{
    return c == '"' || c == '\'';
}

static const struct file *file_of(const struct cfg_value *v)
{
    const struct file *f = files;
    while (f != NULL && strcmp(f->path, v->file) != 0)
        f = f->next;
    if (f == NULL) /* an included file */
        text_of(v->file, v->file);
    return f != NULL ? f : files;
}

/* A JSON file needs no search of the line, which may be very long, because its numbers have no units. */
bool source_has_plain(const struct cfg_value *v, slice word)
{
    return !v->bare && v->file != NULL && (file_of(v)->is_json || source_line_has(v, word, false));
}

bool source_line_has(const struct cfg_value *v, slice word, bool quoted)
{
    if (v->bare || v->file == NULL)
        return false;
    const struct file *f = file_of(v);
    slice line = v->line >= 1 && (size_t)v->line <= f->count ? f->lines[v->line - 1] : SLICE_EMPTY;
    for (size_t at = 0; at + word.len <= line.len; at++) {
        int before = at > 0 ? line.ptr[at - 1] : ' ',
            after = at + word.len < line.len ? line.ptr[at + word.len] : ' ';
        if (slice_starts(slice_from(line, at), word) && !isalnum(before) && !isalnum(after) &&
            (is_quote(before) && is_quote(after)) == quoted)
            return true;
    }
    return false;
}
