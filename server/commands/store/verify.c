/* verify: the findings of check.h, for people and for programs. */
#include "base/array.h"
#include "server/commands/store/check.h"
#include "base/terminal_text.h"
#include "server/commands/store/tool.h"

static void print_finding(struct tool *t, const struct check *c, const struct finding *f)
{
    if (t->format == TOOL_TEXT) {
        terminal_printf(t->out, "  %-7s %s%s", f->kind == FINDING_DAMAGE && !c->needs_key ? "DAMAGE" : "note",
                        f->file, f->file[0] != 0 ? ": " : "");
        if (f->has_offset)
            fprintf(t->out, "offset %llu: ", (unsigned long long)f->offset);
        terminal_printf(t->out, "%s\n", f->text);
        return;
    }
    struct codec_member m[8];
    size_t n = 0;
    m[n++] = tool_text("account", slice_str(c->stream->account));
    m[n++] = tool_text("stream", slice_str(c->stream->name));
    m[n++] = tool_text("kind", f->kind == FINDING_DAMAGE ? SLICE_LIT("damage") : SLICE_LIT("note"));
    m[n++] = tool_text("file", slice_str(f->file));
    if (f->has_offset)
        m[n++] = tool_number("offset", f->offset);
    if (f->seq > 0)
        m[n++] = tool_number("seq", f->seq);
    m[n++] = tool_text("text", slice_str(f->text));
    tool_emit(t, m, n);
}

static void print_check(struct tool *t, const struct check *c)
{
    char a[32], b[32];
    if (t->format == TOOL_TEXT)
        terminal_printf(t->out, "%s/%s: %s messages, %s in %zu blocks: %s\n", c->stream->account,
                        c->stream->name, tool_count(c->messages, a), tool_bytes(c->bytes, b), c->block_count,
                        c->needs_key     ? "NOT CHECKED"
                        : c->damages > 0 ? "DAMAGED"
                                         : "sound");
    for (size_t i = 0; i < c->count; i++)
        print_finding(t, c, &c->findings[i]);
    if (t->format != TOOL_TEXT) {
        struct codec_member m[] = {
            tool_text("account", slice_str(c->stream->account)),
            tool_text("stream", slice_str(c->stream->name)),
            tool_text("kind", SLICE_LIT("stream")),
            tool_number("messages", c->messages),
            tool_number("blocks", c->block_count),
            tool_number("damages", c->damages),
        };
        tool_emit(t, m, countof(m));
    }
}

/* What shows that the store was copied while its server ran. */
struct copy_signs {
    struct tool *tool;
    size_t count;
    size_t ahead; /* Those may be damage as well. */
};

static void print_copy_finding(void *ctx, const struct copy_finding *f)
{
    struct copy_signs *signs = ctx;
    struct tool *t = signs->tool;
    bool is_ahead = f->kind == COPY_JOURNAL_AHEAD;
    signs->ahead += is_ahead;
    if (t->format != TOOL_TEXT) {
        struct codec_member m[] = {tool_text("kind", is_ahead ? SLICE_LIT("damage") : SLICE_LIT("note")),
                                   tool_text("file", f->path), tool_text("text", slice_str(f->text))};
        tool_emit(t, m, countof(m));
        return;
    }
    if (signs->count++ == 0)
        fputs("The journal and the files are of different times, as in a copy of a running server:\n",
              t->out);
    terminal_printf(t->out, "  %-7s %.*s %s\n", is_ahead ? "DAMAGE" : "note",
                    ROOT_TEXT(f->path.len > 0 ? f->path : SLICE_LIT("The store")), f->text);
}

static void print_raft_logs_unchecked_note(struct tool *t)
{
    static const char text[] = "The Raft logs are not checked. The server checks them when it starts";
    struct codec_member m[] = {tool_text("kind", SLICE_LIT("note")), tool_text("file", SLICE_LIT("_js_")),
                               tool_text("text", slice_str(text))};
    if (t->format == TOOL_TEXT)
        fprintf(t->out, "%s.\n", text);
    else
        tool_emit(t, m, countof(m));
}

int tool_verify(struct tool *t)
{
    struct tree tree;
    struct progress progress;
    uint64_t messages = 0, bytes = 0;
    size_t damages = 0, damaged = 0, unchecked = 0;
    struct copy_signs signs = {.tool = t};
    t->tree.found = print_copy_finding;
    t->tree.found_ctx = &signs;
    bool is_open = tool_open(t, &tree);
    t->tree.found = NULL;
    t->tree.found_ctx = NULL;
    if (!is_open)
        return TOOL_TROUBLE;
    tool_progress(t, &progress, tree_bytes(&tree), true);
    for (size_t i = 0; i < tree.count && !t->write_failed; i++) {
        struct check c;
        check_stream(&c, &tree, &tree.streams[i]);
        messages += c.messages;
        bytes += c.bytes;
        damages += c.damages;
        damaged += c.damages > 0 && !c.needs_key;
        unchecked += c.needs_key;
        progress_end(&progress, false); /* what is printed stands in its place */
        print_check(t, &c);
        progress_at(&progress, bytes);
        check_free(&c);
    }
    progress_end(&progress, true);
    if (tree.has_raft_logs)
        print_raft_logs_unchecked_note(t);
    t->damage = damages > 0 || signs.ahead > 0;
    if (t->format == TOOL_TEXT) {
        char a[32], b[32];
        terminal_printf(t->out, "%zu streams, %s messages, %s: ", tree.count, tool_count(messages, a),
                        tool_bytes(bytes, b));
        if (damaged > 0)
            fprintf(t->out, "%zu streams are damaged\n", damaged);
        else if (unchecked > 0)
            fprintf(t->out, "%zu streams cannot be checked without --key\n", unchecked);
        else if (signs.ahead > 0)
            fprintf(t->out, "the files lack writes\n");
        else
            fprintf(t->out, "no damage%s\n", signs.count > 0 ? ", but a start will set files aside" : "");
    }
    return tool_end(t, &tree);
}
