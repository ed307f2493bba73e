#include "server/commands/cli/output.h"

#include "base/terminal_text.h"
#include "server/commands/cli/arguments.h"

#include <assert.h>
#include <errno.h>
#include <midge/duration.h>
#include <stdarg.h>
#include <unistd.h>

enum { LINE_BYTES = 8192, BAR_WIDTH = 40, CELL_WIDTH_MAX = 60 };

void output_escaped(FILE *f, slice text, bool lines)
{
    terminal_escape(f, text, lines);
}

void output_raw(slice bytes)
{
    if (fwrite(slice_ptr(bytes), 1, bytes.len, stdout) != bytes.len)
        output_flush();
}

void output_flush(void)
{
    if (fflush(stdout) != 0 || ferror(stdout))
        cli_fail(CLI_FAILED, "cannot write the output: %s", strerror(errno));
}

void output_line(const char *fmt, ...)
{
    char line[LINE_BYTES];
    va_list args;
    va_start(args, fmt);
    vsnprintf(line, sizeof line, fmt, args);
    va_end(args);
    terminal_escape(stdout, slice_str(line), false);
    putchar('\n');
}

void output_field(const char *label, slice value)
{
    if (value.len == 0)
        return;
    printf("  %-22s ", (const char *)cli_format("%s:", label).ptr);
    terminal_escape(stdout, value, false);
    putchar('\n');
}

void output_message(slice headers, slice payload)
{
    bool any = false;
    for (bool first = true; headers.len > 0; first = false) {
        slice line = cli_split(&headers, '\n');
        if (line.len == 0 || (first && slice_eq_str(line, "NATS/1.0")))
            continue;
        terminal_escape(stdout, line, false);
        putchar('\n');
        any = true;
    }
    if (any)
        putchar('\n');
    terminal_escape(stdout, payload, true);
    if (payload.len == 0 || payload.ptr[payload.len - 1] != '\n')
        putchar('\n');
}

slice output_count(int64_t n)
{
    return n < 0 ? SLICE_LIT("unlimited") : cli_format("%lld", (long long)n);
}

slice output_size(int64_t bytes)
{
    static const char *const units[] = {"KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};
    double value = (double)bytes / 1024;
    size_t unit = 0;
    if (bytes < 1024)
        return bytes < 0 ? SLICE_LIT("unlimited") : cli_format("%lld B", (long long)bytes);
    for (; value >= 1024; unit++)
        value /= 1024;
    return cli_format("%.1f %s", value, units[unit]);
}

slice output_duration(int64_t ns)
{
    char text[CODEC_DURATION_TEXT];
    size_t len = codec_duration_text(ns, text);
    if (len > 3 && memcmp(text + len - 3, "m0s", 3) == 0)
        len -= 2;
    if (len > 3 && memcmp(text + len - 3, "h0m", 3) == 0)
        len -= 2;
    return cli_copy(slice_make(text, len));
}

slice output_latency(int64_t ns)
{
    double value = (double)ns / (ns < 999500 ? 1e3 : ns < 999500000 ? 1e6 : 1e9);
    return cli_format("%.*f %s",
                      value < 9.995   ? 2
                      : value < 99.95 ? 1
                                      : 0,
                      value,
                      ns < 999500      ? "us"
                      : ns < 999500000 ? "ms"
                                       : "s");
}

slice output_time(slice t)
{
    size_t zone = sizeof "2006-01-02T15:04:05" - 1, end = zone;
    if (t.len <= zone || slice_starts(t, SLICE_LIT("0001-")))
        return t.len == 0 ? t : SLICE_LIT("never");
    while (zone < t.len && (t.ptr[zone] == '.' || (t.ptr[zone] >= '0' && t.ptr[zone] <= '9')))
        zone++;
    return cli_format("%.*s%.*s", CLI_S(slice_first(t, end)), CLI_S(slice_from(t, zone)));
}

struct output_table output_table_of(const char *titles)
{
    struct output_table t = {.cells = cli_buffer()};
    for (slice rest = slice_str(titles); rest.len > 0; t.columns++) {
        slice title = cli_split(&rest, ',');
        codec_out_put(&t.cells, slice_make(&title, sizeof title));
    }
    assert(t.columns <= TABLE_COLUMNS_MAX);
    return t;
}

void output_table_add(struct output_table *t, const slice *cells)
{
    codec_out_put(&t->cells, slice_make(cells, t->columns * sizeof *cells));
}

void output_table_print(const struct output_table *t, const char *empty)
{
    const slice *cells = (const slice *)(const void *)t->cells.ptr;
    size_t count = t->cells.len / sizeof *cells, widths[TABLE_COLUMNS_MAX] = {0};
    if (count == t->columns) {
        puts(empty);
        return;
    }
    for (size_t i = 0; i < count; i++) {
        size_t width = terminal_escape(NULL, cells[i], false), *most = &widths[i % t->columns];
        *most = width > *most && width <= CELL_WIDTH_MAX ? width : *most;
    }
    for (size_t i = 0; i < count; i++) {
        size_t width = terminal_escape(stdout, cells[i], false), most = widths[i % t->columns];
        if (i % t->columns + 1 == t->columns)
            putchar('\n');
        else
            printf("%*s", (int)(width < most ? most - width : 0) + 2, "");
    }
}

static bool bar_shown;

void output_progress_of(double share, slice text)
{
    static const char full[BAR_WIDTH + 1] = "########################################";
    static int64_t drawn;
    int64_t now = cli_now();
    if (now - drawn < NS_PER_SECOND / 10 || flag_number("progress", 1) == 0 || !isatty(STDERR_FILENO))
        return;
    drawn = now;
    bar_shown = true;
    fputc('\r', stderr);
    if (share >= 0)
        fprintf(stderr, "[%-*.*s] %3.0f%% ", BAR_WIDTH, (int)((share < 1 ? share : 1) * (double)BAR_WIDTH),
                full, share < 1 ? share * 100 : 100);
    terminal_escape(stderr, text, false);
    fputs("\033[K", stderr);
}

void output_progress(uint64_t done, uint64_t total)
{
    char text[32];
    snprintf(text, sizeof text, "%10.1f MiB", (double)done / (1 << 20));
    output_progress_of(total == 0 ? -1 : (double)done / (double)total, slice_str(text));
}

void output_progress_end(void)
{
    if (bar_shown)
        fputs("\r\033[K", stderr);
    bar_shown = false;
}
