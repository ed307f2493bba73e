/* The operations of the tier's simulation, and the checks at its end. */
#include "tier_sim.h"

#include "tier_sim_private.h"

#define INFO    API "STREAM.INFO.S"
#define FOREIGN "A/S/0000000000000000/0000000000000001-0000000000000001.other"

enum { STEPS = 70, LATE_SECONDS = 750 };

/* ---- changes ---- */

void configure(struct tier_run *r, const char *verb, const char *more_metadata)
{
    const char *metadata =
        r->tier_on ? text("\"midge.tier.local_bytes\":\"%u\",\"midge.tier.upload_interval\":\"%s\"%s",
                          r->local_bytes, r->uploads_rarely ? "1h" : "300ms", more_metadata)
                   : "\"midge.tier.local_bytes\":\"\",\"midge.tier.upload_interval\":\"\"";
    (void)ask(r, text(API "STREAM.%s.S", verb), "",
              text("{\"name\":\"S\",\"subjects\":[\"s.>\"],\"num_replicas\":%u,\"max_msgs\":%u,\"max_bytes\":"
                   "%u,\"allow_direct\":true,"
                   "\"allow_rollup_hdrs\":true,\"compression\":\"%s\",\"metadata\":{%s}}",
                   r->replicas, r->max_msgs, r->max_bytes, r->compressed ? "s2" : "none", metadata),
              "\"state\":");
}

static bool has_limits(const struct tier_run *r)
{
    return r->max_msgs > 0 || r->max_bytes > 0;
}

/* The leader enforces limits after the fact. A removal before that would leave room for a message that the
 * model has dropped. A crash must not undo the cuts either, and an update makes them durable. */
static void settle_limits(struct tier_run *r)
{
    while (model_has_excess(r) && !r->failed) {
        heal_servers(r);
        check_state(r);
        configure(r, "UPDATE", "");
        for (unsigned seq = 1; r->attempts == 1 && seq <= r->last; seq++)
            r->messages[seq].fate = r->messages[seq].fate == EXCESS ? REMOVED : r->messages[seq].fate;
    }
}

static void purge_below(struct tier_run *r, const char *filter, unsigned below, bool by_keep)
{
    unsigned keep = by_keep ? model_live_count(r, filter, below, MESSAGES_MAX) : 0;
    (void)model_remove(r, filter, 1, below);
    (void)ask(
        r, API "STREAM.PURGE.S", "",
        text("{\"filter\":\"%s\",\"%s\":%u}", filter, keep > 0 ? "keep" : "seq", keep > 0 ? keep : below),
        "\"success\":true");
}

static void purge(struct tier_run *r)
{
    const char *filter = any_filter(r);
    unsigned below = draw(r, 6) == 0 ? r->last + 1 : 1 + draw(r, r->last + 1),
             count = model_live_count(r, filter, 1, below);
    bool counts = r->rig.count == 1 && draw(r, 2) == 0;
    settle_limits(r);
    if (counts) {
        heal_servers(r);
        check_state(r);
    }
    purge_below(r, filter, below, draw(r, 2) == 0);
    if (counts && r->attempts == 1 && number_after(r->reply, "\"purged\":") != count)
        violation(r, "1: the purge should count %u: %s", count, r->reply);
}

static void publish(struct tier_run *r, unsigned subject, bool rollup)
{
    unsigned seq = r->last + 1;
    const char *headers = text("NATS/1.0\r\nNumber: %u\r\nNats-Expected-Last-Sequence: %u\r\n%s\r\n", seq,
                               r->last, rollup ? "Nats-Rollup: sub\r\n" : "");
    struct model_message *m = &r->messages[seq];
    *m = (struct model_message){.subject = subject, .body_len = 16 + draw(r, BODY_MAX - 16)};
    m->size = 34 + (unsigned)(strlen(subject_of(subject)) + strlen(headers)) + m->body_len;
    if (!ask(r, subject_of(subject), headers, body_of(r, seq),
             text("\"seq\":%u}|wrong last sequence: %u\"", seq, seq)))
        return;
    r->last = seq;
    if (rollup && r->attempts > 1 &&
        r->replicas == 1) /* A crash may have kept the message without its removals. */
        purge_below(r, subject_of(subject), seq, false);
    else if (rollup)
        (void)model_remove(r, subject_of(subject), 1, seq);
    model_enforce_limits(r);
}

static void publish_some(struct tier_run *r)
{
    unsigned first = draw(r, SUBJECTS), subjects = 1 + draw(r, 5);
    for (unsigned n = 1 + draw(r, 14); n > 0 && !r->failed; n--) {
        bool rollup = !has_limits(r) && draw(r, 25) == 0;
        publish(r, (first + draw(r, subjects)) % SUBJECTS, rollup);
    }
}

static void delete_one(struct tier_run *r)
{
    unsigned seq = r->last - draw(r, r->last > 8 && draw(r, 2) == 0 ? 8 : r->last);
    bool erase = draw(r, 2) == 0;
    settle_limits(r);
    bool was_live = model_remove(r, ">", seq, seq + 1) == 1;
    if (!ask(r, API "STREAM.MSG.DELETE.S", "",
             text("{\"seq\":%u,\"no_erase\":%s}", seq, erase ? "false" : "true"),
             "\"success\":true|\"err_code\":10043|no message found"))
        return;
    if (r->attempts == 1 && replied(r, "\"success\":true") != was_live)
        violation(r, "1: the delete of %u gets %s", seq, r->reply);
    if (was_live && erase && r->attempts == 1)
        r->messages[seq].fate = ERASED;
}

static void await_replicas(struct tier_run *r)
{
    for (unsigned second = 0; second < 120 && !r->failed; second++) {
        unsigned current = 1, listed = 1;
        pass_time(r, RIG_SECOND);
        check_state(r);
        for (const char *at = r->reply; (at = strstr(at + 1, "\"current\":")) != NULL; listed++)
            current += strncmp(at, "\"current\":true", 14) == 0;
        if (current == r->replicas && listed == current && !replied(r, "desired"))
            return;
    }
    violation(r, "4: the stream does not get %u replicas: %s", r->replicas, r->reply);
}

static void update(struct tier_run *r)
{
    unsigned kind = draw(r, 6);
    bool scales = kind < 2 && r->rig.count > 1;
    settle_limits(r);
    if (scales) {
        heal_servers(r);
        await_replicas(r);
        r->replicas = 4 - r->replicas;
    } else if (kind == 2 || !r->tier_on) {
        r->tier_on = !r->tier_on;
    } else {
        r->max_msgs = draw(r, 3) == 0 ? 5 + draw(r, 80) : 0;
        r->max_bytes = draw(r, 3) == 0 ? 3000 + draw(r, 50000) : 0;
    }
    configure(r, "UPDATE", "");
    model_enforce_limits(r);
    if (scales)
        await_replicas(r);
}

void advance_checkpoint(struct tier_run *r)
{
    heal_servers(r);
    heal_bucket(r);
    r->tier_on = true;
    configure(r, "UPDATE", "");
    for (int i = 0; i < 2; i++) { /* A snapshot may know the first checkpoint as one that it has announced. */
        publish(r, 0, false);
        (void)ask(r, INFO, "", "",
                  text("\"uploaded_seq\":%u,\"pending_bytes\":0,\"checkpointed\":true", r->last));
    }
}

static void take_step(struct tier_run *r)
{
    unsigned kind = r->last == 0 ? 0 : draw(r, 42);
    const char *filter = any_filter(r);
    if (kind < 12)
        publish_some(r);
    else if (kind < 17)
        pass_time(r, RIG_MS << (5 + draw(r, 7)));
    else if (kind < 23)
        inject_fault(r);
    else if (kind < 27)
        check_get(r);
    else if (kind < 29)
        check_replay(r, filter, 1 + draw(r, r->last));
    else if (kind < 30)
        check_lasts(r);
    else if (kind < 32)
        check_state(r);
    else if (kind < 36)
        delete_one(r);
    else if (kind < 38)
        purge(r);
    else if (kind < 40)
        update(r);
    else if (kind < 41 || draw(r, 3) == 0)
        take_snapshots(r);
    else
        run_twin(r);
}

/* ---- the end ---- */

/* Passes time until the function has no complaint. An object whose put completed late needs a second
 * deletion. */
static void eventually(struct tier_run *r, const char *(*complaint)(struct tier_run *))
{
    const char *wrong;
    for (int64_t seconds = 0; !r->failed && (wrong = complaint(r)) != NULL; seconds += 1 + seconds / 16) {
        if (seconds > LATE_SECONDS)
            violation(r, "%s", wrong);
        pass_time(r, (1 + seconds / 16) * RIG_SECOND);
    }
}

static const char *unsettled(struct tier_run *r)
{
    check_state(r);
    const char *tier = replied(r, "midge_tier") ? strstr(r->reply, "midge_tier") : "";
    unsigned segments = sim_bucket_count(r->bucket, ".seg"),
             checkpoints = sim_bucket_count(r->bucket, ".ckpt");
    if (number_after(tier, "\"pending_bytes\":") > 0 ||
        number_after(tier, "\"local_bytes\":") > r->local_bytes || !replied(r, "\"checkpointed\":true"))
        return text("2: the disk is not relieved: %.600s", tier);
    if (r->bucket->late != NULL || segments != number_after(tier, "\"segments\":") || checkpoints != 1)
        return text("4, 8: the bucket has %u segments and %u checkpoints for %.600s", segments, checkpoints,
                    tier);
    for (unsigned seq = 1; seq <= r->last; seq++) {
        if (r->messages[seq].fate == ERASED && sim_bucket_contains(r->bucket, text("message-%u-", seq)))
            return text("8: the erased message %u is still in the bucket", seq);
    }
    return NULL;
}

static const char *replicas_differ(struct tier_run *r)
{
    unsigned copies = 0;
    for (unsigned i = 0; i < r->rig.count; i++) {
        const char *jsz = rig_monitor(&r->rig, i, "JSZ"), *account = strstr(jsz, "account_details");
        if (account == NULL || strstr(jsz, model_state(r)) == NULL)
            continue;
        copies++;
        unsigned used = number_after(jsz, "\"storage\":"), local = number_after(jsz, "\"local_bytes\":");
        if (r->tier_on && (local > r->local_bytes || used < local || (used - local) % DISK_PAGE != 0 ||
                           used - local > number_after(r->jetstream, "cache: ")))
            return text("10: server %u counts %u bytes, and has %u", i + 1, used, local);
        if (r->rig.count == 1 && number_after(account, "\"storage\":") != model_live_bytes(r))
            return text("10: the account should use %u bytes: %.600s", model_live_bytes(r), account);
    }
    return copies == r->replicas ? NULL : text("4: only %u replicas have %s", copies, model_state(r));
}

static const char *objects_remain(struct tier_run *r)
{
    unsigned left = sim_bucket_count(r->bucket, ".seg") + sim_bucket_count(r->bucket, ".ckpt");
    return left > 0 || r->bucket->late != NULL ? text("8: %u objects stay in the bucket", left) : NULL;
}

static void check_downloads(struct tier_run *r, uint64_t before, const char *what)
{
    if (ask(r, INFO, "", "", model_state(r)) && r->bucket->segment_gets != before)
        violation(r, "7: %s has downloaded from segments", what);
}

static void end_with_restart_and_purge(struct tier_run *r)
{
    pass_time(r, 31 * RIG_SECOND); /* A merge that has failed is repeated by then. */
    uint64_t gets = r->bucket->segment_gets;
    end_all(r, EVENT_STOP);
    heal_servers(r);
    check_downloads(r, gets, "a start");
    purge_below(r, ">", r->last + 1, false);
    check_downloads(r, gets, "a purge");
}

static void end_with_recall(struct tier_run *r)
{
    r->tier_on = false;
    configure(r, "UPDATE", "");
    inject_fault(r);
    check_get(r);
    heal_servers(r);
    heal_bucket(r);
    eventually(r, objects_remain);
    end_all(r, EVENT_POWER_CUT);
    heal_servers(r);
    check_replay(r, ">", 1);
    eventually(r, replicas_differ);
}

static void end_with_recovery(struct tier_run *r)
{
    advance_checkpoint(r);
    settle_limits(r);
    pass_time(r, 31 * RIG_SECOND);
    eventually(r, unsettled);
    end_all(r, EVENT_POWER_CUT);
    if (r->snapshots[0].len > 0)
        run_restored(r);
    for (unsigned i = 0; i < r->rig.count; i++)
        sim_server_wipe(r->rig.servers[i]);
    heal_servers(r);
    configure(r, "CREATE", text(",\"midge.tier.take_over\":\"true\"%s", recovery_metadata(r)));
    check_replay(r, ">", 1);
    check_state(r);
    pass_time(r, RIG_SECOND);
    configure(r, "UPDATE", "");
    for (unsigned step = 0; step < STEPS / 8 && !r->failed; step++)
        take_step(r);
}

/* Kills the one server when only its file store has deleted the last message, and repeats that delete. */
static void interrupt_a_delete(struct tier_run *r)
{
    char body[64];
    snprintf(body, sizeof body, "{\"seq\":%u,\"no_erase\":true}", r->last);
    struct sim_disk *disk = sim_server_disk(r->rig.servers[0]);
    sim_disk_fail(disk,
                  (struct sim_disk_rule){.ops = SIM_OP(SIM_WRITE), .path = "*/tier.db*", .error = -EIO});
    (void)send_once(r, API "STREAM.MSG.DELETE.S", "", body);
    end_all(r, EVENT_KILL);
    sim_disk_heal(disk);
    heal_servers(r);
    (void)model_remove(r, ">", r->last, r->last + 1);
    (void)ask(r, API "STREAM.MSG.DELETE.S", "", body, "\"success\":true|\"err_code\":10043|no message found");
}

/* The disks still have the messages of the lost object, and are then asked to drop them. */
static void end_with_lost_object(struct tier_run *r)
{
    r->local_bytes = 1 << 30;
    configure(r, "UPDATE", "");
    publish_some(r);
    advance_checkpoint(r);
    settle_limits(r);
    pass_time(r, 45 * RIG_SECOND);
    lose_newest_segment(r);
    if (r->rig.count == 1 && !has_limits(r) && draw(r, 2) == 0) {
        advance_checkpoint(r);
        interrupt_a_delete(r);
    }
    (draw(r, 2) == 0 ? delete_one : purge)(r);
    r->local_bytes = 0;
    configure(r, "UPDATE", "");
    eventually(r, unsettled);
    check_replay(r, ">", 1);
}

static void publish_bytes(struct tier_run *r, unsigned bytes)
{
    for (unsigned sent = 0; sent < bytes && !r->failed; sent += r->messages[r->last].size)
        publish(r, draw(r, SUBJECTS), false);
}

/* Publishes go on, although neither a segment nor, after the tier is turned off, the stream fits the disk. */
static void end_with_small_disk(struct tier_run *r)
{
    enum { DISK = 20000 };
    size_t len = strlen(r->jetstream);
    r->max_msgs = r->max_bytes = r->local_bytes = 0;
    r->uploads_rarely = true;
    configure(r, "UPDATE", "");
    snprintf(r->jetstream + len, sizeof r->jetstream - len, ", max_file: %d", DISK);
    end_all(r, EVENT_STOP);
    heal_servers(r);
    publish_bytes(r, DISK * 3 / 2);
    r->tier_on = false;
    configure(r, "UPDATE", "");
    inject_fault(r);
    heal_bucket(r);
    publish_bytes(r, DISK * 3 / 2);
    check_replay(r, ">", 1);
    r->jetstream[len] = '\0';
    end_all(r, EVENT_STOP);
    heal_servers(r);
    end_with_recall(r);
}

static const char *deletion_is_hidden(struct tier_run *r)
{
    return sim_bucket_shows_live_stream(r->bucket) ? "8: the deleted stream's newest checkpoint has no marker"
                                                   : NULL;
}

static void restart_with_grace_unit(struct tier_run *r, char unit)
{
    strchr(strstr(r->jetstream, "deletion_grace"), '"')[2] = unit;
    end_all(r, EVENT_STOP);
    heal_servers(r);
}

/* The deletion can meet a checkpoint that is announced, put or linked, but not yet recorded. */
static void delete_during_uploads(struct tier_run *r)
{
    heal_bucket(r);
    restart_with_grace_unit(r, 'h');
    r->bucket->faults.delay = RIG_SECOND / 5;
    r->bucket->faults.denied = draw(r, 3) == 0 ? ".next" : NULL;
    publish_some(r);
    pass_time(r, draw(r, 300) * (RIG_SECOND / 100));
    if (draw(r, 3) == 0)
        inject_fault(r);
    (void)ask(r, API "STREAM.DELETE.S", "", "", "\"success\":true|\"err_code\":10059");
    heal_servers(r);
    heal_bucket(r);
    pass_time(r, 2 * RIG_SECOND);
    eventually(r, deletion_is_hidden);
    restart_with_grace_unit(r, 's');
}

static void finish(struct tier_run *r)
{
    static void (*const endings[])(struct tier_run *) = {
        end_with_restart_and_purge, end_with_recall,    end_with_recovery, end_with_recovery, publish_some,
        end_with_lost_object,       end_with_small_disk};
    heal_servers(r);
    heal_bucket(r);
    r->tier_on = true;
    configure(r, "UPDATE", "");
    settle_limits(r);
    eventually(r, unsettled);
    eventually(r, replicas_differ);
    check_replay(r, ">", 1);
    check_listing_in_outage(r);
    if (r->encrypted &&
        (sim_bucket_contains(r->bucket, "message-") || sim_bucket_contains(r->bucket, "s.a.1")))
        violation(r, "9: the bucket has plain text");
    if (!r->failed)
        endings[draw(r, sizeof endings / sizeof endings[0])](r);
    if (r->grace > 0 && r->tier_on && draw(r, 2) == 0)
        delete_during_uploads(r);
    inject_fault(r);
    (void)ask(r, API "STREAM.DELETE.S", "", "", "\"success\":true|\"err_code\":10059");
    if (draw(r, 2) == 0)
        end_all(r, EVENT_POWER_CUT);
    heal_servers(r);
    heal_bucket(r);
    if (r->rig.count == 1 && !r->failed && draw(r, 3) == 0)
        run_copy_of_deleted(r);
    eventually(r, objects_remain);
    if (sim_bucket_count(r->bucket, FOREIGN) != 1)
        violation(r, "8: another cluster's object is gone");
    if (r->bucket->misuse != NULL)
        violation(r, "3, 7: %s", r->bucket->misuse);
}

const char *tier_sim(uint64_t seed, FILE *log)
{
    static const unsigned sizes[] = {4, 1, 3, 1};
    static struct tier_run run;
    struct tier_run *r = memset(&run, 0, sizeof run);
    r->log = log;
    r->isolated = NOBODY;
    r->encrypted = seed % 3 == 0;
    static const unsigned subject_bytes[] = {1 << 20, 1 << 20, 400, 200, 200, 60, 0};
    r->counts_subjects = subject_bytes[seed % 7] >= 200;
    r->grace = seed % 11 < 5 ? 0 : 6;
    snprintf(r->jetstream, sizeof r->jetstream,
             "stale_reads: false, tier { url: \"file:///tier\", cache: %d, subject_cache: %u, "
             "deletion_grace: \"%us\" }%s%s",
             seed % 5 < 2 ? 20000 : 0, subject_bytes[seed % 7], r->grace,
             r->encrypted ? ", key: \"" KEY "\"" : "", seed % 9 == 0 ? ", cipher: aes" : "");
    rig_open(&r->rig, seed, sizes[seed % 4], r->jetstream);
    rig_site(&r->rig, &r->site, log);
    r->site.writes = 80;
    r->site.changed = follow_server;
    sim_server_log(r->rig.servers[0], log);
    r->sched = sim_server_sched(r->rig.servers[0]);
    r->bucket = sim_server_bucket(r->rig.servers[0]);
    r->bucket->ignores_conditions = draw(r, 3) == 0;
    r->compressed = draw(r, 4) == 0;
    r->late_puts = r->rig.count == 1 || draw(r, 8) == 0; /* Ten minutes of a cluster are expensive. */
    r->tier_on = draw(r, 6) > 0;
    r->replicas = r->rig.count == 1 || draw(r, 6) == 0 ? 1 : 3;
    r->local_bytes = 6000 * draw(r, 4);
    sim_bucket_store(r->bucket, FOREIGN, SLICE_LIT("foreign"));
    configure(r, "CREATE", "");
    for (unsigned step = 0; step < STEPS && !r->failed; step++)
        take_step(r);
    if (!r->failed)
        finish(r);
    heal_bucket(r);
    heal_servers(r);
    for (unsigned i = 0; log != NULL && r->failed && i < r->rig.count; i++)
        trace(r, "server %u: %s", i + 1, rig_monitor(&r->rig, i, "JSZ"));
    for (const struct sim_object *o = r->bucket->objects; o != NULL; o = o->next)
        trace(r, "in the bucket: %s", o->key);
    for (unsigned i = 0; i < r->rig.count; i++)
        buf_free(&r->snapshots[i]);
    site_disconnect(&r->site);
    rig_close(&r->rig);
    return r->failed ? r->violation : NULL;
}
