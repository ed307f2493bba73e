/* The findings that are not failures, beyond the general rules of choices.c.
 *
 * A row excuses one stream with its copies in one step. The other streams are still compared in that step,
 * and the excused ones again in the next (family.c). No row is consulted for a finding of the ledger. An
 * exempt finding that is no difference between the worlds ends the program.
 *
 * The patterns are extended regular expressions for one line. In them ' is a double quote, <S> the stream of
 * the finding, <C> its stream or consumer, and <F> that stream or any that it feeds or is fed by. Steps
 * appear as in a program, followed by remarks in brackets.
 *
 * A defect has a script in ../scripts/defects, whose test fails once the defect is fixed.
 */
#include "simulations/history/program/program_private.h"

#include <regex.h>

enum nature {
    ALLOWED, /* the guarantees leave this open, or the Go server's replies differ in the same way */
    DEFECT,  /* docs/defects/ states it, if a user could meet it */
};

struct exemption {
    const char *name;
    enum nature nature;
    const char *finding;
    const char *step;     /* the step that was being played */
    const char *needs[4]; /* each matches that step or an earlier one that was not refused or skipped */
};

/* The finding of a step that can leave a difference which no view shows yet. */
#define HIDDEN     " hidden: "
#define DIFFERS    " (reply|state): "
#define CRASH      "(^event . |during )(kill|power_cut)"
#define EVENT      "^event . [a-z_]+ |during "
#define CONFIG     "^(stream|update) "
#define COPIED     CONFIG "[MGH] .*'name':'<S>'"
#define CLUSTER    "^servers.*'count'"
#define INACTIVITY "'inactive_threshold':36000000000[,}]"
#define CONSUMED   CONFIG "<F> .*'(interest|workqueue)'"
#define FULL_COPY  CONFIG "[MGH] .*('discard':'new'|'max_msg_size':1)"
#define COPY_ENDS  "^(delete [MGH]|update [MG] .*('mirror':null|'sources':))"
#define AGES       "'max_age':[1-9]|TTL':'(40|100)|expire_after|Schedule':'(@at <in .?3>|@every 166|55 )"
#define DELAYS     "NAK_45|backoff':'45s"
#define TIMED AGES "|'(ack_wait|backoff)':.?(47|107)0|" DELAYS "|'duplicate_window':31|<in 35>|" INACTIVITY

/* clang-format off */
static const struct exemption exemptions[] = {
    /* ---- timers ---- */

    /* A timer that is due while its server is away fires late, and perhaps after a later one. */
    {"timer-during-an-event", ALLOWED, DIFFERS "|" HIDDEN, "\\[overran]", {"^[a-z]+ <F>.*(" TIMED ")"}},
    /* The reference gets an inconclusive publish seconds later, so the message has another age there. */
    {"published-at-another-time", ALLOWED, HIDDEN, "^publish <S> .*inconclusive.*it has changed",
     {"^servers.*timers", "^[a-z]+ <F>.*(" AGES ")"}},
    /* The time without a reader begins again with each leader, and has a random margin. */
    {"inactivity-has-no-exact-end", ALLOWED, "^..C. state:  is ", "", {"^consumer <C> .*" INACTIVITY, "^tick"}},
    {"inactivity-has-no-exact-end", ALLOWED, "^. state: ", "\\[<F> has lost a consumer]",
     {"^consumer <F>.*" INACTIVITY, "^tick"}},
    /* Timers that are due within the same second fire in any order. A stored delivery time has only seconds, a
     * replicated schedule samples only committed messages, and a copy has timers of its own. */
    {"timers-fire-together", ALLOWED, "^..C. state: /ack_floor", "^tick", {"<C> .*max_deliver", "Schedule-Rollup", EVENT}},
    {"timers-fire-together", ALLOWED, "^D state: /message", "^tick", {"'max_age':103", "expire_after':'102s'", CRASH}},
    {"timers-fire-together", ALLOWED, "^[ST] state: /message/data", "^tick", {CLUSTER, "<S> .*Schedule-Source"}},
    {"timers-fire-together", ALLOWED, " state: /message/", "^tick.*<S> has new markers.*\\[same last sequence]",
     {CONFIG "<S> .*'max_(msgs|bytes)':[1-9]"}},
    /* A late progress report, or a longer ack wait, does not take back a redelivery that this leader has queued. */
    {"late-progress-report", ALLOWED, "^..C. reply: ", "^fetch.*\\[reference redelivers]",
     {"^tick", "^ack <C> \\+WPI|^edit <C> .*'ack_wait'", EVENT}},

    /* A consumer that lists the last messages again can find one that has become the last of its subject through a
     * removal. A get or a new consumer would return the same. */
    {"predecessor-becomes-last", ALLOWED, "^..C. state: /num_pending", "^event ",
     {"^consumer <C> .*last_per_subject(.|\n)*\ntick", "TTL"}},

    /* ---- troubles ---- */

    /* Several requests, or a purge, may be partly done when trouble cuts them short. */
    {"partly-done", ALLOWED, " state: ",
     "^(publish <F> (pipelined|fast|each .*},\\{)|ack <F>.*('count'|TERM)|api <F>.*(PURGE|REDRIVE|RELEASE)|fetch <F>).*inconclusive",
     {NULL}},
    /* The IDs of messages that have come and gone show how far such publishes have got. */
    {"partly-done", ALLOWED, HIDDEN, "^publish <S> pipelined .*Msg-Id.*inconclusive.*<S> removed a new message", {NULL}},
    /* A crash can keep a new deliver subject or filter, and lose what follows from it: the early end of the ack waits,
     * or the position that the old filter had reached. */
    {"partly-done", ALLOWED, HIDDEN "| state: /(ack_floor|num_)", "^edit <S>.*(deliver|filter)_subject.*" CRASH ".*inconclusive", {NULL}},
    /* A message above max_bytes evicts all others, which trouble can prevent after it has used its sequence. */
    {"partly-done", ALLOWED, "^. state: /message", "^publish <S> .*'size'.*inconclusive.*removed a new.*subject has more",
     {CONFIG "<S> .*'max_bytes':1500"}},
    /* A purge that fails on the disk can still remove the messages that it was asked to remove. */
    {"partly-done", ALLOWED, "^S state: /message", "\\[overlaps a purge].*\\[S is purged]", {NULL}},
    /* A republished message is sent once, without an ack. */
    {"republish-during-trouble", ALLOWED, "^R state: ", "during", {NULL}},
    /* Without memory, a server omits an annotation or one of several replies, and keeps a message that it is not
     * sure about until its next sweep. */
    {"without-memory", ALLOWED, " state: /message/.*(Dead-Letter-Detail|Trace-Dest)", "during failed_allocation", {NULL}},
    {"without-memory", ALLOWED, " reply: ", "^(direct.*(batch|multi_last)|fetch).*during failed_allocation", {NULL}},
    {"without-memory", ALLOWED, "^. state: /message", "^[a-z]+ <F>.*during failed_allocation.*\\[subject has more]",
     {CONSUMED "|Rollup|Nats-Schedule|midge.tier"}},
    /* The reply to its creation does not wait for the files of a consumer that is not durable. */
    {"ephemeral-ends-in-a-crash", ALLOWED, "^..C. state:  is null", "^consumer <C> named.*" CRASH, {NULL}},

    /* With a sync interval, a power cut could take a redriven message, so its letter stays until it is finished. */
    {"redrive-keeps-the-letter", ALLOWED, "^D state: /message", "^api S.*REDRIVE.*\\[subject has more]",
     {"^servers.*sync_interval"}},

    /* ---- limits ---- */

    /* As in the Go server, a replicated stream counts the writes in flight against its limits, but not their
     * removals. It also needs room for a value beside the one that it replaces. */
    {"limit-counts-writes-in-flight", ALLOWED, "^." DIFFERS, "^publish <F> (pipelined|fast|each_silent)",
     {CLUSTER, CONFIG "<S> .*'discard':'new'"}},
    {"limit-counts-writes-in-flight", ALLOWED, "^. reply: [^ ]* is [^}]*10077", "^publish",
     {CLUSTER, CONFIG "<S> .*'discard':'new'", "<S> .*(per_subject':[1-9]|Rollup)"}},
    /* A tier's limits and the acks of a copy remove messages just after a publish, and race with what follows it. */
    {"removal-follows-a-publish", ALLOWED, " state: /(message|state)", "^publish <F> .*\\[<F> removed",
     {CONFIG "<F> .*midge.tier", CONFIG "<F> .*'max_(msgs|bytes)':[1-9]", CONFIG "<F> .*republish|'Nats-Rollup'"}},
    {"removal-follows-a-publish", ALLOWED, "^. (state: /(message|state)|reply: .*10077)", "^publish <F> (pipelined|fast|each_silent)",
     {"^stream [MGH]", CONSUMED, CONFIG "<F> .*('max_(msgs|bytes)[a-z_]*':[1-9]|republish)"}},
    /* The hop of a trace and the nonce in a redriven message's ID count toward the size, and differ in length. */
    {"headers-differ-in-length", ALLOWED, "^. state: /message", "\\[<S> removed",
     {CONFIG "<S> .*'max_bytes':[1-9]", "^publish <F> .*Nats-Trace-Dest|^api <F>.*REDRIVE"}},
    {"headers-differ-in-length", ALLOWED, DIFFERS "[^ ]*/Midge-Dead-Letter-Omitted is '[0-9]+', not '[0-9]+'", "",
     {CLUSTER, "Nats-Trace-Dest"}},

    /* ---- mirrors and sources ---- */

    /* The order of two origins decides what a limit, a rollup, an ID or a counter makes of their messages. */
    {"two-origins-interleave", ALLOWED, "^. state: /(message|state)", "\\[G copies both origins]",
     {CONFIG "[GH] .*('max_(msgs|bytes)[a-z_]*':[1-9]|counter|rollup|duplicate_window)"}},
    /* A copy asks ever more rarely for an origin that is missing or often away, and at once after a restart. */
    {"copy-waits-for-its-origin", ALLOWED, "^. state: /(message|state)", "\\[<F> is detached]",
     {"<F> lacks its origin|(event . (replace_peer|move|evacuate|kill|power_cut)(.|\n)*){4}"}},
    /* As in the Go server, a copy that ends sends one request to delete its consumer, which can be lost. */
    {"delete-of-a-consumer-is-lost", ALLOWED, "^[STG]" HIDDEN "|^[STG] state: /(message|state)", COPY_ENDS ".*during", {CONSUMED}},
    /* The direct consumer that a copy has abandoned counts as interest until it expires, within ten seconds. */
    {"abandoned-consumer-expires-later", ALLOWED, "^. (state: /message|reply: .*10077)", "\\[<S> has an abandoned consumer]",
     {"^update <S> .*'interest'", EVENT, COPY_ENDS}},
    /* A copy keeps its durable consumer after a change of retention only until it attaches again. */
    {"list-counts-a-copier", ALLOWED, "^. reply: /0/offset", "CONSUMER.(NAMES|LIST)", {COPIED, "^update <S> .*'retention'"}},
    /* A wider filter gets what an interest stream has kept for others only if its consumer has not passed that. */
    {"wider-filter-meets-kept-messages", ALLOWED, "^[SGH] state: /(message|state)", "^update G .*'sources'",
     {CONFIG "S .*'interest'", CONFIG "G .*(filter_subject|transforms)", EVENT}},
    /* As in the Go server, each update of a mirror takes this field from its origin. */
    {"mirror-direct-follows-the-origin", ALLOWED, "^M state: /config/mirror_direct",
     "^event M (restore|scale|move|cancel_move)", {NULL}},
    /* A mirror need not have passed the sequences that it does not store, so its last one may differ. */
    {"last-sequence-of-a-mirror", ALLOWED, "^M(.C.)?" DIFFERS,
     "^(update|api|direct|consumer) M.*(last>|:'last'|'mirror':null|INFO|multi_last).*\\[M ends elsewhere]", {NULL}},
    {"last-sequence-of-a-mirror", ALLOWED, "^M state: ", "\\[M stopped]",
     {"^stream M .*(filter_subject|transforms)", "S .*'first_seq':[1-9]", "^(event S recreate|delete S)"}},

    /* ---- restores and clusters ---- */

    /* A backup holds messages, and not the IDs of removed ones. */
    {"restore-forgets-removed-ids", ALLOWED, "^." DIFFERS, "^publish <F> .*Msg-Id",
     {"\\[<S> removed (an ID|a new)(.|\n)*event <S> restore"}},
    /* A disk that goes back to before a restore lacks the only copy, so the stream stays offline. */
    {"rollback-precedes-a-restore", ALLOWED, "^. unhealthy: .*restore was not completed", "^event . roll_back",
     {"^event . snapshot_disk(.|\n)*event . restore"}},
    /* A stream gets the default duplicate window when it loses its last source. As in the Go server, that window
     * covers the earlier messages only after their IDs are read again. */
    {"new-window-covers-earlier-ids", ALLOWED, "^G" DIFFERS, "^publish G .*Msg-Id",
     {"Msg-Id(.|\n)*update G .*'sources':\\[]", EVENT}},
    /* The reference has one replica of everything, so it makes neither of these checks. */
    {"checks-of-replicas", ALLOWED, " reply: .*(capturing all subjects requires replicas|10134)",
     "^(stream|update|consumer|edit) ", {CLUSTER}},
    /* The view cannot list a gap of billions of sequences. */
    {"gap-too-long-to-list", ALLOWED, "^M unavailable: .*deleted_details lists at most", "", {"'first_seq':5000000000"}},

    /* ---- defects, with their IDs in the manual ---- */

    /* DISK-11: The removal of what a failed creation has left cannot be made durable either. */
    {"failed-creation-comes-back", DEFECT, "^. unhealthy: the list of streams.*'<S>'", CRASH "|^event . (stop|lame_duck)",
     {"^stream <S> .*during (failing|full)_disk.*inconclusive"}},
    /* A copy attaches again after a restore of either stream, and its origin then takes it for a new one. */
    {"redrive-repeats-in-a-copy", DEFECT, "^[MG] state: /(message|state)", "^api S.*REDRIVE",
     {"S .*'workqueue'", "^event (S|<S>) restore"}},
};
/* clang-format on */

/* What the patterns of a row are matched with. */
struct evidence {
    const char *target, *finding, *step, *steps;
    char family[STREAMS + 3]; /* as a bracket expression */
};

static bool matches(const char *pattern, const struct evidence *e, const char *text)
{
    struct byte_buf expanded = {0};
    regex_t regex;
    for (const char *c = pattern; *c != '\0'; c++) {
        if (c[0] == '<' && c[1] != '\0' && strchr("SCF", c[1]) != NULL) {
            const char *value = c[1] == 'F' ? e->family : e->target;
            text_append(&expanded, "%.*s", c[1] == 'S' ? 1 : (int)strlen(value), value);
            c += 2;
        } else {
            buf_u8(&expanded, (uint8_t)(*c == '\'' ? '"' : *c));
        }
    }
    if (regcomp(&regex, text_append(&expanded, "%s", ""), REG_EXTENDED | REG_NOSUB | REG_NEWLINE) != 0)
        json_die(text_of("malformed pattern %s", pattern));
    bool found = regexec(&regex, text, 0, NULL, 0) == 0;
    regfree(&regex);
    buf_free(&expanded);
    return found;
}

static bool applies(const struct exemption *row, const struct evidence *e)
{
    if (strstr(e->finding, HIDDEN) != NULL && strstr(row->finding, HIDDEN) == NULL)
        return false;
    bool all = matches(row->finding, e, e->finding) && matches(row->step, e, e->step);
    for (size_t i = 0; i < COUNT(row->needs) && row->needs[i] != NULL; i++)
        all = all && matches(row->needs[i], e, e->steps);
    return all;
}

static void name_family(const struct run *run, struct evidence *e)
{
    unsigned family = 0, own = stream_bit(e->target);
    size_t len = 0;
    const struct world *worlds[] = {&run->subject, &run->reference};
    for (size_t i = 0; i < COUNT(worlds); i++)
        family |= family_origins(worlds[i], own) | family_copies(worlds[i], own);
    e->family[len++] = '[';
    for (unsigned i = 0; i < STREAMS; i++) {
        if ((family >> i & 1) != 0)
            e->family[len++] = STREAM_NAMES[i];
    }
    e->family[len] = ']';
}

const char *exemption_for(struct run *run, const char *target, const char *finding)
{
    struct byte_buf effective = {0};
    struct evidence e = {.target = target, .finding = finding, .step = text_append(&run->trace, "%s", "")};
    const char *name = NULL;
    for (const char *end; (end = strchr(e.step, '\n')) != NULL; e.step = end + 1) {
        const char *line = text_of("%.*s", (int)(end - e.step), e.step);
        if (strstr(line, "} [refused]") == NULL && strstr(line, "[skipped]") == NULL)
            text_append(&effective, "%s\n", line);
    }
    e.steps = text_append(&effective, "%s", e.step);
    name_family(run, &e);
    for (size_t i = 0; i < COUNT(exemptions) && name == NULL; i++)
        name = applies(&exemptions[i], &e) ? exemptions[i].name : NULL;
    buf_free(&effective);
    return name;
}

const char *program_exemption(unsigned n, bool *defect)
{
    *defect = n < COUNT(exemptions) && exemptions[n].nature == DEFECT;
    return n < COUNT(exemptions) ? exemptions[n].name : NULL;
}
