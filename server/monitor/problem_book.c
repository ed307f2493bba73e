#include "server/monitor/problem_book.h"

#include "account/accounts.h"
#include "base/array.h"
#include "base/duration.h"
#include "base/log_fields.h"
#include "base/must.h"
#include "server/monitor/problem_text.h"
#include "server/monitor/put.h"

#include <stdlib.h>

struct problem_record {
    struct finding finding; /* The finding's strings point into `bytes`. */
    /* The monotonic time at which the finding was first reported with its current stamp. */
    int64_t since;
    /* For a problem that consists of repeated events: the monotonic time of the first event of the current
     * series. A quiet period ends a series. */
    int64_t recurs_since;
    bool of_jetstream;
    bool is_carried; /* The last scan skipped JetStream, so this record is carried over unchanged. */
    /* The last scan did not report the finding. The record is kept only until its end is logged. */
    bool is_gone;
    bool is_active; /* The finding counts as a problem now: its delay has passed, and it has not ended. */
    bool is_logged; /* The beginning of the problem has been logged, and its end has not. */
    uint8_t bytes[];
};

/* ---- lists ---- */

static slice copy_slice_to(uint8_t **at, slice s)
{
    slice copy = slice_make(*at, s.len);
    memcpy(*at, slice_ptr(s), s.len);
    *at += s.len;
    return copy;
}

static void reserve(struct problem_list *l, size_t count)
{
    ARRAY_MUST_RESERVE(l->records, l->room, count, 1);
}

void problem_list_add(struct problem_list *l, const struct finding *f, bool of_jetstream)
{
    if (l->has_failed || l->found[f->problem]++ >= PROBLEM_ITEMS_MAX)
        return;
    size_t size = f->account.len + f->stream.len + f->consumer.len + f->subject.len + f->detail.len;
    reserve(l, l->count + 1);
    struct problem_record *r = must_malloc(sizeof *r + size);
    uint8_t *at = r->bytes;
    *r = (struct problem_record){.finding = *f, .of_jetstream = of_jetstream};
    r->finding.account = copy_slice_to(&at, f->account);
    r->finding.stream = copy_slice_to(&at, f->stream);
    r->finding.consumer = copy_slice_to(&at, f->consumer);
    r->finding.subject = copy_slice_to(&at, f->subject);
    r->finding.detail = copy_slice_to(&at, f->detail);
    l->records[l->count++] = r;
}

void problem_list_free(struct problem_list *l)
{
    for (size_t i = 0; i < l->count; i++)
        free(l->records[i]);
    free(l->records);
    *l = (struct problem_list){0};
}

static int by_finding(const void *a, const void *b)
{
    return finding_compare(&(*(struct problem_record *const *)a)->finding,
                           &(*(struct problem_record *const *)b)->finding);
}

static size_t count_omitted(const struct problem_list *l, enum problem p)
{
    return l->found[p] > PROBLEM_ITEMS_MAX ? l->found[p] - PROBLEM_ITEMS_MAX : 0;
}

/* ---- beginnings and ends ---- */

void problem_book_init(struct problem_book *b)
{
    *b = (struct problem_book){0};
    pthread_mutex_init(&b->lock, NULL);
}

void problem_book_destroy(struct problem_book *b)
{
    problem_list_free(&b->list);
    pthread_mutex_destroy(&b->lock);
}

/* Handles a record that the new scan has not reported. Returns it if the scan did not look for it, or if its
 * end must still be logged. Otherwise frees it and returns NULL. */
static struct problem_record *keep_unreported_record(struct problem_record *r, bool has_jetstream)
{
    r->is_carried = r->of_jetstream && !has_jetstream;
    if (r->is_carried)
        return r;
    r->is_gone = true;
    if (r->is_logged)
        return r;
    free(r);
    return NULL;
}

/* Moves the records of two sorted lists into `into`, which has room for all. Returns their number. */
static size_t merge(struct problem_list *old, struct problem_list *fresh, bool has_jetstream, int64_t now,
                    struct problem_record **into)
{
    size_t count = 0;
    for (size_t i = 0, k = 0; i < old->count || k < fresh->count;) {
        int order = i == old->count     ? 1
                    : k == fresh->count ? -1
                                        : by_finding(&old->records[i], &fresh->records[k]);
        struct problem_record *r =
            order < 0 ? keep_unreported_record(old->records[i++], has_jetstream) : fresh->records[k++];
        if (order >= 0)
            r->since = r->recurs_since =
                now - (r->finding.is_inherited ? problem_table[r->finding.problem].delay * NS_PER_SECOND : 0);
        if (order == 0) {
            struct problem_record *before = old->records[i++];
            r->is_logged = before->is_logged;
            r->since = !before->is_gone && before->finding.stamp == r->finding.stamp ? before->since : now;
            if (!before->is_gone &&
                r->since - before->since < problem_table[r->finding.problem].lasts * NS_PER_SECOND)
                r->recurs_since = before->recurs_since;
            free(before);
        }
        if (order > 0 && count > 0 && by_finding(&into[count - 1], &r) == 0)
            free(r); /* Two checks have reported the same finding. */
        else if (r != NULL)
            into[count++] = r;
    }
    old->count = fresh->count = 0;
    return count;
}

/* Updates r->is_active. Returns the next time at which it changes without a new finding, or INT64_MAX. */
static int64_t update_activity(struct problem_record *r, int64_t now)
{
    const struct problem_row *row = &problem_table[r->finding.problem];
    int64_t begins = r->since + row->delay * NS_PER_SECOND;
    int64_t ends = row->lasts > 0 ? r->since + row->lasts * NS_PER_SECOND : INT64_MAX;
    if (row->lasts > 0)
        begins = r->since - r->recurs_since >= row->delay * NS_PER_SECOND ? r->since : ends;
    r->is_active = !r->is_gone && now >= begins && now < ends;
    return r->is_gone || now >= ends ? INT64_MAX : now < begins ? begins : ends;
}

/* Reduces the log fields in `names` to those that `f` has too, so that a line has only the fields that all
 * its findings share. */
static void intersect_log_names(struct log_names *names, const struct finding *f, bool is_first)
{
    bool account = is_first || slice_eq(names->account, f->account);
    bool stream = account && (is_first || slice_eq(names->stream, f->stream));
    bool consumer = stream && (is_first || slice_eq(names->consumer, f->consumer));
    names->account = account ? f->account : SLICE_EMPTY;
    names->stream = stream ? f->stream : SLICE_EMPTY;
    names->consumer = consumer ? f->consumer : SLICE_EMPTY;
}

/* Logs one line for the records of one problem that have begun (if `begun`) or that have ended. */
static void log_changes(struct problem_record **records, size_t count, size_t omitted, bool begun,
                        struct log *log)
{
    const struct problem_row *row = &problem_table[records[0]->finding.problem];
    struct log_names names = {.problem = slice_str(row->name)};
    struct problem_group g = {0};
    char text[PROBLEM_TEXT_MAX];
    for (size_t i = 0; i < count; i++) {
        if (records[i]->is_active != begun || records[i]->is_logged == begun)
            continue;
        records[i]->is_logged = begun;
        intersect_log_names(&names, &records[i]->finding, g.count == 0);
        problem_group_add(&g, &records[i]->finding);
    }
    if (g.count == 0)
        return;
    if (!begun) {
        slice items = problem_text_items(&g, text);
        log_about(log, LOG_INF, names, "Problem %s has ended%s%s%s", row->name, items.len > 0 ? " for " : "",
                  g.count >= PROBLEM_ITEMS_MAX ? "at least " : "", text);
        return;
    }
    g.count += g.count == PROBLEM_ITEMS_MAX ? omitted : 0;
    problem_text_full(&g, text);
    log_about(log, row->severity == PROBLEM_ERROR ? LOG_ERR : LOG_WRN, names, "Problem %s: %s %s", row->name,
              text, row->advice);
}

/* Logs the changes of all problems, within the rate limit. Returns the time at which a postponed line is due,
 * or INT64_MAX. It needs no lock, because only the first loop uses `is_logged`. */
static int64_t log_problem_changes(struct problem_book *b, int64_t now, struct log *log)
{
    struct problem_record **records = b->list.records;
    int64_t due = INT64_MAX;
    for (size_t at = 0, n; at < b->list.count; at += n) {
        enum problem p = records[at]->finding.problem;
        bool has_changed = false;
        for (n = 0; at + n < b->list.count && records[at + n]->finding.problem == p; n++)
            has_changed = has_changed || records[at + n]->is_active != records[at + n]->is_logged;
        if (has_changed && now < b->log_at[p]) {
            due = b->log_at[p] < due ? b->log_at[p] : due;
        } else if (has_changed) {
            log_changes(records + at, n, 0, false, log);
            log_changes(records + at, n, count_omitted(&b->list, p), true, log);
            b->log_at[p] = now + PROBLEM_LOG_APART_NS;
        }
    }
    return due;
}

int64_t problem_book_update(struct problem_book *b, struct problem_list *fresh, bool has_jetstream,
                            int64_t now, struct log *log)
{
    struct problem_list merged = {0};
    int64_t due = INT64_MAX;
    if (fresh->has_failed) {
        problem_list_free(fresh);
        return due;
    }
    reserve(&merged, b->list.count + fresh->count);
    if (fresh->count > 1)
        qsort(fresh->records, fresh->count, sizeof(struct problem_record *), by_finding);
    memcpy(merged.found, has_jetstream ? fresh->found : b->list.found, sizeof merged.found);
    pthread_mutex_lock(&b->lock);
    merged.count = merge(&b->list, fresh, has_jetstream, now, merged.records);
    problem_list_free(&b->list);
    b->list = merged;
    for (size_t i = 0; i < merged.count; i++) {
        struct problem_record *r = merged.records[i];
        int64_t at = r->is_carried ? INT64_MAX : update_activity(r, now);
        due = at < due ? at : due;
    }
    pthread_mutex_unlock(&b->lock);
    problem_list_free(fresh);
    int64_t line_due = log_problem_changes(b, now, log);
    return line_due < due ? line_due : due;
}

/* ---- reading ---- */

static bool record_passes_filter(const struct problem_record *r, const struct problem_filter *filter)
{
    const struct finding *f = &r->finding;
    if (!r->is_active)
        return false;
    if (problem_table[f->problem].scope < PROBLEM_OF_ACCOUNT)
        return filter->of_server != PROBLEMS_OF_SERVER_IF_FELT || slice_eq(f->account, filter->account) ||
               (filter->has_jetstream && problem_table[f->problem].probe == PROBE_FAILS);
    return (filter->account.len == 0 || slice_eq(filter->account, f->account)) &&
           (filter->stream.len == 0 || f->stream.len == 0 || slice_eq(filter->stream, f->stream));
}

/* The problems of one kind (one row of problem_table) that pass a filter. The records of that kind have the
 * indexes `from` up to, but excluding, `to`. */
struct choice {
    size_t from, to;
    int severity;
    struct problem_group group;
};

/* Advances to the next row that has chosen problems, by severity. Start with a zeroed struct. */
static bool next_row(const struct problem_list *l, const struct problem_filter *filter, struct choice *c)
{
    for (; c->severity < PROBLEM_SEVERITIES; c->severity++, c->to = 0) {
        while ((c->from = c->to) < l->count) {
            enum problem p = l->records[c->from]->finding.problem;
            bool is_wanted = (int)problem_table[p].severity == c->severity;
            c->group = (struct problem_group){0};
            for (; c->to < l->count && l->records[c->to]->finding.problem == p; c->to++) {
                if (is_wanted && record_passes_filter(l->records[c->to], filter))
                    problem_group_add(&c->group, &l->records[c->to]->finding);
            }
            if (c->group.count >= PROBLEM_NAMES_SHOWN && filter->account.len == 0)
                c->group.count += count_omitted(l, p);
            if (c->group.count > 0)
                return true;
        }
    }
    return false;
}

static void write_item(struct codec_json_writer *w, const struct finding *f, const struct accounts *accounts)
{
    const struct account *a = f->account.len == 0 ? NULL : accounts_find(accounts, f->account);
    codec_json_object(w);
    put_string_if(w, "account", f->account);
    put_string_if(w, "account_name", a != NULL ? accounts_tag(accounts, a) : f->account);
    put_string_if(w, "stream", f->stream);
    put_string_if(w, "consumer", f->consumer);
    put_string_if(w, "subject", f->subject);
    put_string_if(w, "detail", f->detail);
    codec_json_object_end(w);
}

static void write_row(struct codec_json_writer *w, const struct problem_list *l, const struct choice *c,
                      const struct accounts *accounts, const struct problem_filter *filter, size_t items)
{
    const struct finding *first = c->group.first[0];
    const struct problem_row *row = &problem_table[first->problem];
    const struct finding bare = {.problem = first->problem,
                                 .subject = row->scope == PROBLEM_OF_PEER ? first->subject : SLICE_EMPTY};
    bool is_explained = row->scope >= PROBLEM_OF_ACCOUNT || filter->of_server == PROBLEMS_OF_SERVER_SHOWN;
    char text[PROBLEM_TEXT_MAX];
    codec_json_object(w);
    codec_json_put_string(w, "name", slice_str(row->name));
    codec_json_put_string(w, "severity", slice_str(problem_severity_name(row->severity)));
    codec_json_put_uint(w, "count", c->group.count);
    codec_json_put_string(
        w, "text",
        problem_text_full(is_explained ? &c->group : &(struct problem_group){.count = 1, .first = {&bare}},
                          text));
    codec_json_put_string(w, "advice", slice_str(row->advice));
    put_array(w, "items");
    for (size_t i = c->from; is_explained && i < c->to && items > 0; i++) {
        if (!record_passes_filter(l->records[i], filter))
            continue;
        write_item(w, &l->records[i]->finding, accounts);
        items--;
    }
    codec_json_array_end(w);
    codec_json_object_end(w);
}

void problem_book_write(struct problem_book *b, struct codec_json_writer *w, const struct accounts *accounts,
                        const struct problem_filter *filter, size_t items, bool always)
{
    struct choice c = {0};
    pthread_mutex_lock(&b->lock);
    bool has_row = next_row(&b->list, filter, &c);
    if (has_row || always) {
        put_array(w, "midge_problems");
        for (; has_row; has_row = next_row(&b->list, filter, &c))
            write_row(w, &b->list, &c, accounts, filter, items);
        codec_json_array_end(w);
    }
    pthread_mutex_unlock(&b->lock);
}

slice problem_book_worst(struct problem_book *b, const struct problem_filter *filter, char *text)
{
    struct choice c = {0};
    pthread_mutex_lock(&b->lock);
    slice worst = next_row(&b->list, filter, &c) ? problem_text_full(&c.group, text) : SLICE_EMPTY;
    pthread_mutex_unlock(&b->lock);
    return worst;
}

static int by_key(const void *key, const void *record)
{
    return finding_compare(key, &(*(struct problem_record *const *)record)->finding);
}

bool problem_book_lookup(struct problem_book *b, const struct finding *f, int64_t now, int64_t *age)
{
    pthread_mutex_lock(&b->lock);
    struct problem_record **r = b->list.count == 0 ? NULL
                                                   : bsearch(f, b->list.records, b->list.count,
                                                             sizeof(struct problem_record *), by_key);
    bool lasts = r != NULL && !(*r)->is_gone && (*r)->finding.stamp == f->stamp;
    bool is_active = lasts && (*r)->is_active;
    *age = lasts && now > (*r)->since ? now - (*r)->since : 0;
    pthread_mutex_unlock(&b->lock);
    return is_active;
}

bool problem_book_fails_probe(struct problem_book *b)
{
    bool fails = false;
    pthread_mutex_lock(&b->lock);
    for (size_t i = 0; !fails && i < b->list.count; i++) {
        const struct problem_record *r = b->list.records[i];
        fails = r->is_active && !r->finding.passes_probe &&
                problem_table[r->finding.problem].probe >= PROBE_FAILS_NAMED;
    }
    pthread_mutex_unlock(&b->lock);
    return fails;
}
