#include "server/embed/embed_config.h"

#include "base/arena.h"
#include "base/config_tree.h"
#include "server/config/flags.h"
#include "server/config/options_report.h"

#include <errno.h>
#include <stdio.h>

/* The parser's callback for reading files. The first call returns the configuration text. Later calls read
 * includes and certificates from the disk. */
static int read_file(void *ctx, const char *path, size_t limit, struct arena *arena, slice *out, bool *opened)
{
    const char **unread = ctx;
    if (*unread == NULL)
        return cfg_source_system.read(cfg_source_system.ctx, path, limit, arena, out, opened);
    slice text = slice_str(*unread);
    *unread = NULL;
    *opened = true;
    if (text.len > limit)
        return -EFBIG;
    *out = arena_copy(arena, text);
    return out->ptr == NULL ? -ENOMEM : 0;
}

/* Joins the report's errors into `error`, one on each line. It drops NUL bytes: the parser quotes the end of
 * a file as a NUL, which would end the string early. */
static void copy_errors(const struct options_report *report, struct midge_error *error)
{
    size_t len = 0;
    for (const struct options_message *m = report->errors.first; m != NULL; m = m->next) {
        if (len > 0 && len < sizeof error->text - 1)
            error->text[len++] = '\n';
        for (size_t i = 0; i < m->text.len && len < sizeof error->text - 1; i++) {
            if (m->text.ptr[i] != '\0')
                error->text[len++] = (char)m->text.ptr[i];
        }
    }
    if (len > 0)
        error->text[len] = '\0';
}

struct options *embed_config_load(const char *text, const char *path, struct log *log,
                                  struct midge_error *error)
{
    const struct cfg_source source = {
        .read = read_file, .variable = cfg_source_system.variable, .ctx = &text};
    struct flags flags = {0};
    struct options_report report;
    flags.values[FLAG_CONFIG].set = true;
    flags.values[FLAG_CONFIG].text = slice_str(path);
    snprintf(error->text, sizeof error->text, "out of memory");
    options_report_init(&report);
    struct options *options = options_load(&flags, &source, &report);
    const char *wrong = options == NULL ? NULL : options_check(options);
    if (options == NULL) {
        copy_errors(&report, error);
    } else if (wrong != NULL) {
        snprintf(error->text, sizeof error->text, "%s", wrong);
        options_free(options);
        options = NULL;
    } else {
        for (const struct options_message *m = report.warnings.first; m != NULL; m = m->next)
            log_text(log, LOG_WRN, m->text);
    }
    options_report_done(&report);
    return options;
}
