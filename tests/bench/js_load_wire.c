/* js_load_wire.c: takes what a link reads apart into messages. */
#include "js_load.h"

#include <errno.h>
#include <sys/socket.h>

static void keep_word(char *to, size_t cap, slice word)
{
    size_t len = word.len < cap ? word.len : cap - 1;
    memcpy(to, slice_ptr(word), len);
    to[len] = '\0';
}

/* "MSG subject sid [reply] size" and "HMSG subject sid [reply] headers size": what comes behind the line.
 * Without sscanf, which would take as long as a server takes to store the message. */
static size_t read_line(struct reader *r)
{
    slice word[6];
    size_t words = 0;
    for (const char *p = r->line; words < 6 && (unsigned char)*p > ' '; words++) {
        const char *from = p;
        while ((unsigned char)*p > ' ')
            p++;
        word[words] = slice_make(from, (size_t)(p - from));
        while (*p == ' ')
            p++;
    }
    bool headers = words >= 5 && slice_eq_str(word[0], "HMSG");
    if (!headers && (words < 4 || !slice_eq_str(word[0], "MSG"))) {
        if (r->line[0] == '-')
            fail("the server says %s", r->line);
        return 0;
    }
    keep_word(r->frame.subject, sizeof r->frame.subject, word[1]);
    keep_word(r->frame.reply, sizeof r->frame.reply, words == (headers ? 6 : 5) ? word[3] : SLICE_EMPTY);
    return strtoul((const char *)word[words - 1].ptr, NULL, 10) + 2;
}

static void end_frame(struct reader *r)
{
    r->count++;
    r->start[r->start_len] = '\0';
    r->frame.data = r->start;
    r->frame.len = r->start_len;
    if (r->on_frame != NULL)
        r->on_frame(r, &r->frame);
}

static void on_read(struct link *link, const uint8_t *bytes, size_t n)
{
    struct reader *r = link->user;
    while (n > 0) {
        if (r->left > 0) {
            size_t part = n < r->left ? n : r->left, room = FRAME_KEPT - r->start_len;
            memcpy(r->start + r->start_len, bytes, part < room ? part : room);
            r->start_len += part < room ? part : room;
            r->left -= part;
            bytes += part;
            n -= part;
            if (r->left == 0)
                end_frame(r);
            continue;
        }
        const uint8_t *lf = memchr(bytes, '\n', n);
        size_t part = lf == NULL ? n : (size_t)(lf - bytes) + 1;
        if (r->line_len + part >= sizeof r->line)
            fail("a line is too long");
        memcpy(r->line + r->line_len, bytes, part);
        r->line_len += part;
        bytes += part;
        n -= part;
        if (lf != NULL) {
            r->line[r->line_len] = '\0';
            r->start_len = r->line_len = 0;
            r->left = read_line(r);
        }
    }
}

void reader_open(struct reader *r, struct link *link)
{
    *r = (struct reader){.link = link};
    link->user = r;
    link->on_read = on_read;
}

struct reader *reader_new(struct net *net, const char *inbox)
{
    struct reader *r = calloc(1, sizeof *r);
    char text[256];
    struct link *link = link_open(net);
    int n = snprintf(text, sizeof text, "SUB _ASK 1\r\n");
    if (inbox != NULL)
        n += snprintf(text + n, sizeof text - (size_t)n, "SUB %s 2\r\n", inbox);
    link_tell(net, link, text, (size_t)n);
    if (r == NULL)
        fail("out of memory");
    reader_open(r, link);
    return r;
}

void reader_free(struct reader *r)
{
    free((void *)(uintptr_t)r->link->block);
    link_close(r->link);
    free(r);
}

void reader_check_ack(struct reader *r, const struct frame *f)
{
    (void)r;
    if (strstr(f->data, "\"seq\":") == NULL)
        fail("not stored: %s", f->data);
}

void link_say(struct net *net, struct link *link, struct bytes *out)
{
    for (size_t at = 0; at < out->len;) {
        ssize_t n = send(link->fd, out->ptr + at, out->len - at, MSG_NOSIGNAL);
        if (n < 0 && errno != EAGAIN)
            fail("send: %s", strerror(errno));
        if (n > 0)
            at += (size_t)n;
        else
            net_turn(net, 1);
    }
    out->len = 0;
}

/* False: no answer within so many seconds. */
static bool ask(struct net *net, struct reader *r, const char *subject, const char *body, double patience)
{
    struct bytes out = {0};
    char text[1024];
    uint64_t before = r->count;
    snprintf(text, sizeof text, "PUB %s _ASK %zu\r\n%s\r\n", subject, strlen(body), body);
    bytes_add_str(&out, text);
    link_say(net, r->link, &out);
    bytes_free(&out);
    for (double start = now_seconds(); r->count == before;) {
        net_turn(net, 10);
        if (now_seconds() - start > patience)
            return false;
    }
    return true;
}

const char *js_try(struct net *net, struct reader *r, const char *subject, const char *body)
{
    r->start[0] = '\0';
    bool good = ask(net, r, subject, body, 2) && r->start[0] == '{' && strstr(r->start, "\"error\"") == NULL;
    return good ? r->start : NULL;
}

const char *js_ask(struct net *net, struct reader *r, const char *subject, const char *body)
{
    if (!ask(net, r, subject, body, 300))
        fail("no answer to %s", subject);
    if (strstr(r->start, "\"error\"") != NULL)
        fail("%s: %s", subject, r->start);
    return r->start;
}
