/* All that programs draw. A program is &opening, 40 times ~step, and &closing.
 *
 *    ~name    one production of the symbol, chosen by weight; nothing if none is enabled
 *    &name    each production of the symbol, with its weight as a percentage, and commas between them
 *    (a|b)    one of the alternatives
 *    %  ?     the next number of a counter; a random number below 1000
 *    ^        the name of the line's stream in lower case, which begins its subjects
 *    '  ;     a double quote; the end of a line
 *
 * Each seed also makes a few productions four times as likely.
 * Surplus commas are dropped. steps.c lists the verbs, and the <placeholders> that a play replaces.
 *
 * A duration either outlasts the program or needs the feature "timers". The steps of such a program happen in
 * the first ten seconds of a minute, and its durations end in the second half of one. So no timer races with
 * a step. */
#include "simulations/history/program/program_private.h"

#define SECONDS "000000000"
#define HOUR    "3600" SECONDS

#define SEVEN(text) text text text text text text text

/* clang-format off */
const struct feature program_features[] = {
    {"cluster", 0, ""}, /* set by the caller */
    {"gives_up", 0, ""}, /* set for every fifth seed */
    {"invalid", 30, ""},
    {"wide", 12, ""}, /* configurations with long lists */

    /* Streams */
    {"tier", 14, ""},
    {"counter", 10, "!tier"},
    {"workqueue", 22, "!tier !counter"},
    {"interest", 28, "!tier !counter !workqueue"},
    {"memory", 15, "!tier"},
    {"ttl", 45, "!tier !counter"},
    {"markers", 50, "ttl"},
    {"schedules", 40, "!tier !counter"},
    {"timers", 20, ""},
    {"timers", 60, "schedules"},
    {"timers", 20, "ttl"},
    {"rollup", 35, "!counter"},
    {"atomic", 50, ""},
    {"fast", 30, ""},
    {"async", 15, "!atomic !memory"},
    {"limits", 45, ""},
    {"large", 25, ""},
    {"ids", 45, ""},
    {"expect", 35, "!counter"},
    {"foreign_headers", 15, ""},
    {"odd_subjects", 15, ""},
    {"transform", 20, ""},
    {"republish", 20, ""},
    {"mirror", 25, ""},
    {"source", 30, ""},
    {"second_origin", 40, "source"},
    {"chain", 50, "source"},
    {"ids", 50, "source"},
    {"own_feeder", 15, "source"},
    {"locks", 12, ""},
    {"update", 50, ""},
    {"remove", 55, ""},
    {"queries", 40, ""},
    {"equal", 35, "!counter"}, /* payloads */
    {"silent", 35, ""},       /* publishes without a reply subject */

    /* Consumers */
    {"push", 35, ""},
    {"priority", 25, ""},
    {"keys", 35, ""},
    {"dead", 35, ""},
    {"pause", 25, ""},
    {"reset", 25, ""},
    {"refilter", 20, ""},
    {"edit", 40, ""},
    {"pull_limits", 20, ""},

    /* Events */
    {"crashes", 60, ""},
    {"restores", 40, ""},
    {"recreates", 25, ""},
    {"full_disks", 20, ""},
    {"failing_disks", 20, ""},
    {"allocations", 25, ""},
    {"encryption", 35, ""},
    {"elections", 50, "cluster"},
    {"scaling", 40, "cluster"},
    {"moves", 25, "cluster"},
    {"new_disks", 40, "cluster"},
    {"links", 25, "cluster !timers"},
    {0},
};

const struct production program_grammar[] = {
    {"opening", 100, "", "servers S - {'seed':1?,&server};"},
    {"opening", 100, "", "stream S ~replicas {&origin};"},
    {"opening", 100, "second_origin", "stream T ~replicas {&origin};"},
    {"opening", 90, "dead", "~dead_stream;"},
    {"opening", 100, "republish", "stream R ~replicas {'subjects':['r.>'],~window,&loop,&listener};"},
    {"opening", 60, "mirror", "~mirror_stream;"},
    {"opening", 100, "own_feeder", "consumer S.JS_FEEDER durable {'ack_policy':'flow_control','deliver_subject':'feed',"
                                   "'flow_control':true,'idle_heartbeat':1" SECONDS "};"},
    {"opening", 70, "source", "~source_stream;"},
    {"opening", 80, "chain", "~chain_stream;"},
    {"opening", 90, "", "consumer S.C0 durable {&consumer};"},

    {"closing", 100, "timers", "tick S - {};"},
    {"closing", 100, "republish", "publish R each [{'subject':'r.loop'}];"},
    {"closing", 100, "", "~event;read S - {};"},
    /* Each replica leads in turn, and so shows all that it has. */
    {"closing", 100, "cluster", "event S step_down {'server':'follower'};read S - {};"},
    {"closing", 50, "cluster", "event S step_down {'server':'follower'};read S - {};"},
    {"closing", 50, "cluster", "event S consumer_step_down {'server':?};"},
    {"closing", 100, "", "publish S each [~message];ack S.C0 +ACK {'count':99};"},
    {"closing", 100, "", "fetch S.C0 - {'batch':99,'no_wait':true};fetch ~who - {'batch':99,'no_wait':true};"},
    {"closing", 100, "gives_up cluster !timers !second_origin !counter !moves",
     "stream T 1 {'subjects':['t.>'],'retention':'(interest|workqueue)'};~lagging_copy;publish T each [~messages];"
     "event T kill {'server':'leader','lag':true,'dice':?};publish T each [{'subject':'t.a.y','times':(1|3)},~messages,~messages];"},
    {"lagging_copy", 2, "", "delete M - {};stream M 3 {'mirror':{'name':'T','filter_subject':'t.*.x'}}"},
    {"lagging_copy", 1, "!chain", "delete G - {};stream G 3 {'sources':[{'name':'T',(|'filter_subject':'t.*.x')}]}"},
    {"closing", 25, "!tier", "event S snapshot_disk {'server':'all'};~work;event S snapshot_disk {'server':?};~work;~between;"
                             "event S snapshot_disk {'server':2};event S roll_back {'server':(2|2|?),'dice':?};~work;read S - {};"},
    {"between", 1, "", "read S - {}"},
    {"between", 2, "", "~event"},
    {"work", 1, "", "~change;publish S each [~messages];fetch S.C0 - {'batch':99,'no_wait':true};ack S.C0 +ACK {'count':(1|99)};~change"},

    {"server", 100, "cluster !moves", "'count':3"},
    {"server", 100, "moves", "'count':4"},
    {"server", 100, "timers", "'timers':true"},
    {"server", 100, "gives_up", "'gives_up':true"},
    {"server", 30, "", "'loops':2"},
    {"server", 80, "encryption", "'cipher':'(aes|chacha)'"},
    {"server", 15, "", "'sync_interval':'(2m|5s)'"},
    {"server", 50, "cluster", "'meta_compact':(5|10000)"},
    {"server", 50, "tier", "'tier_cache':20000"},

    /* ---- steps ---- */

    {"step", 36, "", "~change"},
    {"step", 7, "", "publish ~inlet pipelined [~messages]"},
    {"step", 1, "!counter", "publish ~inlet pipelined [{'subject':'~subject','data':'r%','times':(4|9|40)}]"},
    {"step", 2, "", "publish ~inlet pipelined [{~content,'times':(2|6)}]"},
    {"step", 6, "silent", "publish ~inlet (each|pipelined)_silent [(~messages|{~content,'times':(2|6)})]"},
    /* No change of leader may take a later message for a repeat of an equal one. */
    {"step", 3, "silent equal", "~repeats;~event;~repeats"},
    {"repeats", 1, "", "publish S pipelined_silent [{'subject':'s.a.x','data':'same','times':(1|5)}]"},
    {"step", 4, "fast", "publish ~inlet fast(|_strict)(||_eob|_gap) [~messages]"},
    {"step", 14, "", "fetch ~who - {&pull}"},
    {"step", 8, "", "ack ~who ~verdict {'first':(0|0|?),'count':(1|2|99)}"},
    {"step", 2, "", "ack ~who -NAK {'first':?};fetch ~who - {&pull}"},
    {"step", 3, "dead", "api ~who CONSUMER.(REDRIVE|REDRIVE|RELEASE).@ {&redrive}"},
    {"step", 7, "queries", "~query"},
    {"step", 3, "invalid", "~invalid"},
    {"step", 3, "workqueue refilter", "edit S.C0 durable {'filter_subjects':null,'filter_subject':'s.a.*'};"
                                      "consumer S.C1 durable {~acks,'filter_subject':'s.b.>'};~refilter"},
    {"step", 4, "timers", "tick S - {};(|~event|~event)"},
    {"step", 4, "tier", "sleep S - {'ms':700}"},
    {"step", 4, "tier reset", "consumer S.C1 durable {~acks,'deliver_policy':'by_start_time','opt_start_time':'<time ?>'};"
                              "fetch S.C1 - {'batch':99,'no_wait':true};sleep S - {'ms':700};~event;"
                              "api S.C1 CONSUMER.RESET.@ {'seq':'#<seq ?>'}"},
    {"step", 8, "!cluster", "~event;(|read S - {})"},
    {"step", 6, "cluster", "~event;(|read S - {})"},
    {"step", 2, "second_origin !own_feeder", "delete G - {};stream G ~replicas {'subjects':['g.>'],~window,&copy,&listener};~event;"
                                             "update G - {'sources':[{'name':'S',~past},{'name':'T',~past}]}"},
    {"past", 1, "", "(|'opt_start_time':'2020-01-01T00:00:00Z')"},
    {"step", 3, "", "~trouble;~change"},
    {"step", 6, "failing_disks", "event S failing_disk {~where};(~change|~change|publish ~inlet pipelined [~messages])"},
    {"step", 3, "ids !counter", "publish ~inlet (each|pipelined) [{'subject':'~subject','data':'r%','Nats-Msg-Id':'id%','times':2}]"},
    {"step", 8, "restores", "event (S|~stream) backup {};(~change|publish ~inlet pipelined [~messages])"},
    {"step", 6, "gives_up", "event S (failing_disk|failing_disk|full_disk) {~where};~failing;publish S each [~message]"},
    {"step", 5, "gives_up !cluster", "event S failing_disk {'overlap':true,'witness':true,'dice':?};~overlapping"},
    {"step", 2, "gives_up !cluster", "event S failing_disk {'overlap':true,'blind':true,'witness':true,'dice':?};(~overlapping|~query)"},
    /* After a restore, no sweep can tell that a job was acknowledged, so the ack itself must outlast the failure. */
    {"step", 4, "workqueue restores failing_disks !cluster",
     "fetch S.C0 - {'batch':99,'no_wait':true};event S restore {};"
     "event S failing_disk {(|'overlap':true,'blind':true),'dice':?};ack S.C0 ~verdict {'first':(0|?)}"},
    {"overlapping", 3, "", "consumer S.C(1|2) durable {&consumer};fetch S.C(1|2) - {'batch':99,'no_wait':true}"},
    {"overlapping", 2, "", "api S.C(0|1) CONSUMER.RESET.@ {};fetch S.C(0|1) - {'batch':99,'no_wait':true}"},
    /* A consumer in memory outlasts the failure, and has to choose its start again. */
    {"overlapping", 3, "memory !workqueue", "consumer S.C(1|2) durable {~acks,'mem_storage':true,'filter_subject':'(*.>|~filter)',"
                                            "'deliver_policy':'(last|last_per_subject)'};fetch S.C(1|2) - {'batch':99,'no_wait':true}"},
    {"overlapping", 5, "", "~change"},
    {"failing", 2, "", "publish S pipelined [~messages]"},
    {"failing", 2, "atomic", "publish S atomic [~messages]"},
    {"failing", 2, "fast", "publish S fast(|_strict)(||_eob) [~messages]"},
    {"step", 4, "gives_up fast", "(~trouble|event S failed_allocation {~where});publish S fast(|_strict) [~messages]"},
    {"step", 6, "allocations", "event S failed_allocation {~where};(~change|~change|~query)"},
    {"step", 4, "allocations memory rollup limits",
     "event S failed_allocation {~where};publish S each [{'subject':'~subject','Nats-Rollup':'sub'}]"},

    /* A change is one request, which takes effect whole or not at all. */
    {"change", 30, "", "publish ~inlet each [{~content,&expectation}]"},
    {"change", 15, "atomic", "publish ~inlet (atomic|atomic|atomic_eob) [~messages]"},
    {"change", 12, "", "ack ~who ~verdict {'first':(0|?)}"},
    {"change", 8, "", "consumer ~who (durable|durable|durable|named|legacy|filtered|create) {&consumer}"},
    {"change", 2, "", "drop ~who - {}"},
    {"change", 5, "edit", "edit ~who (durable|update) {~edit}"},
    {"change", 4, "refilter", "~refilter"},
    {"refilter", 1, "", "edit ~who durable {'filter_subject':null,'filter_subjects':null,(|~filters|~filters)}"},
    {"change", 4, "pause", "api ~who CONSUMER.PAUSE.@ {(|~pause)}"},
    {"change", 4, "reset", "api ~who CONSUMER.RESET.@ {(|'seq':'#<seq ?>')}"},
    {"change", 6, "update", "update ~inlet - {~update}"},
    /* An update can hold all that a creation can. */
    {"change", 2, "update", "update ~inlet - {&origin}"},
    {"change", 2, "edit", "edit ~who (durable|update) {&consumer}"},
    {"change", 2, "locks", "update ~stream - {'(sealed|deny_delete|deny_purge|no_ack)':true}"},
    {"change", 5, "remove", "api ~stream STREAM.PURGE.@ {(|'filter':'~filter'),(|'keep':(1|3)|'seq':'#<seq ?>')}"},
    {"change", 6, "remove", "api ~stream STREAM.MSG.DELETE.@ {'seq':'#<(seq ?|seq ?|last)>',(|'no_erase':true)}"},
    {"change", 1, "recreates", "delete S - {};stream S ~replicas {&origin};consumer S.C0 durable {&consumer}"},
    {"change", 1, "dead", "~dead_stream"},
    {"change", 2, "mirror", "(|||delete M - {};)~mirror_stream"},
    {"change", 1, "mirror update", "update M - {(~limit|'mirror':null,'subjects':['m.>'],~window)}"},
    {"change", 2, "mirror recreates", "update M - {'metadata':{'midge.mirror_resume':'<last>'}}"},
    {"change", 2, "source", "(|||delete G - {};)~source_stream"},
    /* The copy has kept headers that take effect from now on. */
    {"step", 2, "source schedules !own_feeder", "delete G - {};stream G ~replicas {'subjects':['g.>'],'sources':[{'name':'S'}],(&storage|'storage':'memory')};"
                                      "publish S each [{'subject':'s.t.0','Nats-Schedule-Target':'~subject',~due,&schedule}];"
                                      "publish S each [{'subject':'~subject','Nats-Schedule-Next':'purge','Nats-Scheduler':'s.t.0'}];"
                                      "update G - {'allow_(rollup_hdrs|rollup_hdrs|msg_ttl)':true};~refetch"},
    {"refetch", 1, "", "~event"},
    {"refetch", 9, "cluster", "event G (scale|move) {~where}"},
    {"change", 1, "source update", "update G - {'sources':[(|{'name':'S',&feed})]}"},
    {"change", 1, "source update", "update G - {'sources':[&source],&copy,&listener}"},
    {"step", 3, "source invalid", "update G - {~bad_source}"},
    {"change", 2, "chain", "~chain_stream"},

    {"replicas", 1, "!cluster", "1"},
    {"replicas", 1, "cluster !new_disks", "(1|3|3)"},
    {"replicas", 1, "new_disks", "3"},
    {"inlet", 6, "", "S"},
    {"inlet", 2, "second_origin", "T"},
    {"inlet", 4, "chain", "G"},
    {"stream", 6, "", "~inlet"},
    {"stream", 2, "mirror", "M"},
    {"stream", 2, "source", "G"},
    {"stream", 1, "dead", "(S|D)"},
    {"who", 1, "", "(S|~stream).C(0|0|1|2)"},
    {"subject", 1, "", "^.(a|b|c).(x|y)"},
    {"filter", 1, "", "(s.a.x|s.b.y|s.a.*|s.b.>|*.c.*|*.*.y)"},

    /* ---- streams ---- */

    {"origin", 100, "", "'subjects':['^.>'],~window,&storage"},
    {"origin", 100, "workqueue", "'retention':'workqueue'"},
    {"origin", 100, "interest", "'retention':'interest'"},
    {"origin", 100, "counter", "'allow_msg_counter':true"},
    {"origin", 95, "ttl", "'allow_msg_ttl':true"},
    {"origin", 95, "markers", "~markers"},
    {"origin", 95, "schedules", "'allow_msg_schedules':true"},
    {"origin", 95, "rollup", "'allow_rollup_hdrs':true"},
    {"origin", 95, "atomic", "'allow_atomic':true"},
    {"origin", 95, "fast", "'allow_batched':true"},
    {"origin", 100, "async", "'persist_mode':'async'"},
    {"origin", 80, "transform", "~transform"},
    {"origin", 90, "republish", "~republish"},
    {"origin", 70, "limits", "~limit,(|~limit)"},
    {"origin", 25, "timers", "~age"},
    {"origin", 10, "", "'first_seq':(2|1000|5000000000)"},
    {"origin", 8, "", "'max_consumers':(2|3)"},
    {"origin", 8, "", "'consumer_limits':{'inactive_threshold':" HOUR ",'max_ack_pending':(5|500)}"},
    {"origin", 15, "!tier", "'metadata':{'owner':'o%',&setting,(|'midge.consumers':'C0,C2')}"},

    {"storage", 70, "memory", "'storage':'memory'"},
    {"storage", 35, "", "'compression':'s2'"},
    {"storage", 70, "large", "'max_bytes':120000"}, /* gives small blocks */
    {"storage", 85, "tier", "'metadata':{~tier}"},
    {"storage", 70, "", "'allow_direct':true"},
    {"storage", 10, "", "'description':'d%'"},
    {"storage", 10, "", "'placement':{('cluster':'c'|'tags':['any'])}"},

    {"window", 4, "", "'duplicate_window':" HOUR},
    {"window", 1, "timers", "'duplicate_window':31" SECONDS},
    {"age", 1, "", "'max_age':(43|103)" SECONDS ",'duplicate_window':31" SECONDS},
    {"markers", 1, "", "'subject_delete_marker_ttl':" HOUR},
    {"markers", 2, "timers", "'subject_delete_marker_ttl':(37|37|97)" SECONDS},
    {"transform", 2, "odd_subjects", "'subject_transform':{'src':'^.b.*','dest':'{{split\\u00281,x\\u0029}}'}"},
    {"transform", 1, "", "'subject_transform':{('src':'^.c.x','dest':'^.a.x'|'src':'^.b.*','dest':'^.c.$1')}"},
    {"republish", 7, "", "'republish':{'src':'^.(>|a.>)','dest':'r.>',(||'headers_only':true)}"},
    {"republish", 1, "", "'republish':{(|'src':'^.a.>')}"},
    {"tier", 1, "", "'midge.tier.upload_interval':'300ms',"
                    "('midge.tier.local_bytes':'(0|0|20000)'|'midge.tier.local_age':'500ms')"},

    {"limit", 3, "", "'max_msgs':(-1|4|12)"},
    {"limit", 2, "", "'max_bytes':(-1|1500|100000)"},
    {"limit", 1, "", "'max_msg_size':(-1|1024|10000)"},
    {"limit", 3, "!tier", "'max_msgs_per_subject':(-1|1|1|3)"},
    {"limit", 2, "!schedules !counter", "'discard':'new','max_msgs':(6|20)"},
    {"limit", 1, "!schedules !counter !tier", "'discard':'new','discard_new_per_subject':true,'max_msgs_per_subject':2"},

    {"update", 6, "limits", "~limit"},
    {"update", 2, "timers", "(~age|'max_age':0)"},
    {"update", 2, "", "'compression':'(none|s2)'"},
    {"update", 2, "!workqueue !tier", "'retention':'(limits|interest)'"},
    {"update", 2, "", "'allow_(direct|atomic|batched|rollup_hdrs|msg_ttl|msg_schedules)':(true|true|false)"},
    {"update", 1, "", "'subjects':['^.>',(|'more.^')]"},
    {"update", 1, "", "'first_seq':(0|2000)"},
    {"update", 1, "markers", "(~markers|'subject_delete_marker_ttl':0)"},
    {"update", 2, "transform", "(~transform|'subject_transform':null)"},
    {"update", 2, "republish", "(~republish|'republish':null)"},
    {"update", 4, "tier", "'metadata':({~tier}|{~tier,'midge.tier.reclaim':'%'}|null)"},

    {"dead_stream", 1, "", "stream D ~replicas {'subjects':['d.>'],'duplicate_window':" HOUR ",(|||'max_msg_size':2000)}"},
    {"mirror_stream", 1, "", "stream M ~replicas {'mirror':{'name':'S',&feed},&copy,(|||'mirror_direct':true)}"},
    {"source_stream", 1, "", "stream G ~replicas {'subjects':['g.>'],'sources':[&source],(|~window),&copy,&listener}"},
    {"chain_stream", 1, "", "stream H ~replicas {'sources':[{'name':'G'}],(||~window),&copy}"},
    {"source", 100, "!own_feeder", "{'name':'S',&feed}"},
    {"source", 100, "own_feeder", "{'name':'S','consumer':{'name':'JS_FEEDER','deliver_subject':'feed'}}"},
    {"source", 100, "second_origin", "{'name':'T'}"},
    {"feed", 40, "", "('filter_subject':'~filter'|'subject_transforms':[{'src':'s.b.*','dest':'s.c.$1'},(|{'src':'s.a.>'})])"},
    {"feed", 15, "", "('opt_start_seq':(2|7)|'opt_start_time':'<in 0>')"},
    /* As in the Go server, such a copy never reaches its origin, because the prefix is that of its own domain. */
    {"feed", 8, "", "'external':{'api':'$JS.hub.API','deliver':'via.^'}"},
    {"copy", 100, "", "&storage"},
    {"copy", 20, "!tier !counter", "'retention':'workqueue'"},
    {"copy", 30, "limits", "~limit"},
    {"copy", 60, "rollup", "'allow_rollup_hdrs':true"},
    {"copy", 60, "ttl", "'allow_msg_ttl':true"},
    {"loop", 40, "", "'republish':{'src':'*.loop','dest':'$1.loop'}"},
    {"listener", 70, "counter", "'allow_msg_counter':true"},
    {"listener", 40, "atomic", "'allow_atomic':true"},
    {"listener", 40, "rollup", "'allow_rollup_hdrs':true"},
    {"listener", 40, "ttl", "'allow_msg_ttl':true"},

    /* ---- messages: a member whose name begins with a capital letter is a header ---- */

    {"messages", 1, "", "~message,~message,(|~message|~message,~message,~message)"},
    {"message", 1, "", "{~content}"},
    {"content", 20, "!counter", "'subject':'~subject','data':'m%',&header,&lifetime"},
    {"content", 15, "equal", "'subject':'(^.a.x|~subject)','data':'same',(||&lifetime)"},
    {"content", 20, "counter", "'subject':'~subject','Nats-Incr':'(+1|+?|-?|+99999999999999999999)',&header"},
    {"content", 2, "odd_subjects !counter", "'subject':'^.c.(\\u0001|\\u000b|\\u000c|\\u00a0|x*)','data':'m%'"},
    {"content", 5, "schedules", "'subject':'^.t.(0|1|2)','data':'m%','Nats-Schedule-Target':'~subject',~due,&schedule"},
    {"content", 1, "schedules", "'subject':'~subject','Nats-Schedule-Next':'purge','Nats-Scheduler':'^.t.(0|1|2)'"},

    {"header", 50, "ids", "'Nats-Msg-Id':'id(0|1|2|3|%|%)'"},
    {"header", 35, "large !counter", "'size':(900|3000|9000|20000)"},
    {"header", 40, "keys", "'Key':'(a|b|c)'"},
    {"header", 25, "foreign_headers", "~foreign"},
    {"lifetime", 12, "rollup", "'Nats-Rollup':'(sub|sub|sub|all)'"},
    {"lifetime", 30, "ttl", "'Nats-TTL':'~ttl'"},
    {"ttl", 1, "", "(8h|never)"},
    {"ttl", 3, "timers", "(40s|40|100s)"},

    {"foreign", 1, "", "'KV-Operation':'(DEL|PURGE)'"},
    {"foreign", 1, "", "'Nats-Marker-Reason':'MaxAge'"},
    {"foreign", 1, "", "'Nats-Stream-Source':'X 7 > >'"},
    {"foreign", 1, "", "'Nats-Counter-Sources':'{}'"},
    {"foreign", 1, "", "'Nats-Request-Info':'{}'"},
    {"foreign", 1, "", "'Nats-Required-Api-Level':'(1|99)'"},
    {"foreign", 1, "", "'Nats-Trace-Dest':'trace'"},

    {"expectation", 15, "expect", "'Nats-Expected-Last-Sequence':'(<last>|<last>|1)'"},
    {"expectation", 25, "expect", "'Nats-Expected-Last-Subject-Sequence':'(0|<last>|<seq ?>)',"
                                  "(|'Nats-Expected-Last-Subject-Sequence-Subject':'^.(>|a.*)')"},
    {"expectation", 20, "expect ids", "'Nats-Expected-Last-Msg-Id':'(<id>|<id>|id1)'"},
    {"expectation", 10, "expect", "'Nats-Expected-Stream':'(S|S|T)'"},

    {"due", 1, "", "'Nats-Schedule':'(@every 5h|@daily|@at <in 9000>)'"},
    {"due", 1, "", "'Nats-Schedule':'0 0 12 * * *','Nats-Schedule-Time-Zone':'UTC'"},
    {"due", 6, "timers", "'Nats-Schedule':'(@at <in 33>|@at <in 33>|@at <in 93>|@every 166s|55 * * * * *)'"},
    {"schedule", 20, "", "'Nats-Schedule-Source':'~subject'"},
    {"schedule", 20, "", "'Nats-Schedule-Rollup':'sub'"},
    {"schedule", 30, "ttl", "'Nats-Schedule-TTL':'~ttl'"},
    {"schedule", 15, "ttl", "'Nats-TTL':'~ttl'"},

    /* ---- consumers ---- */

    {"consumer", 100, "", "~acks"},
    {"consumer", 50, "", "~filters"},
    {"consumer", 40, "!workqueue", "~start"},
    {"consumer", 100, "", "~delivery"},
    {"consumer", 10, "", "'headers_only':true"},
    {"consumer", 10, "", "'sample_freq':'(100|50)'"},
    {"consumer", 10, "", "'description':'d%','replay_policy':'instant'"},
    {"consumer", 10, "", "'inactive_threshold':" HOUR},
    {"consumer", 8, "timers", "'inactive_threshold':36" SECONDS},
    {"consumer", 10, "!new_disks !interest !workqueue", "'num_replicas':1"},
    {"consumer", 40, "memory", "'mem_storage':true"},
    {"consumer", 15, "pause", "~pause"},

    {"acks", 8, "", "'ack_policy':'explicit',&retry,'metadata':{&setting}"},
    {"acks", 1, "!workqueue", "'ack_policy':'all',&retry"},
    {"acks", 1, "!workqueue", "'ack_policy':'none'"},
    {"retry", 100, "", "'ack_wait':" HOUR},
    {"retry", 60, "timers", "('ack_wait':(47|107)" SECONDS "|'backoff':[47" SECONDS ",107" SECONDS "])"},
    {"retry", 45, "", "'max_deliver':(1|2|2|3)"},
    {"retry", 20, "", "'max_ack_pending':(1|3)"},
    {"filters", 2, "", "'filter_subject':'~filter'"},
    {"filters", 1, "", "'filter_subjects':['s.a.(x|y|*)','(s.c.*|s.b.y)']"},
    {"filters", 3, "wide", "'filter_subjects':[" SEVEN(SEVEN("'s.%',")) "'s.a.*']"},
    {"start", 2, "", "'deliver_policy':'(all|new|last)'"},
    {"start", 1, "", "'deliver_policy':'last_per_subject','filter_subjects':null,'filter_subject':'(*.>|~filter)'"},
    {"start", 1, "", "'deliver_policy':'by_start_sequence','opt_start_seq':'#<seq ?>'"},
    {"start", 1, "", "'deliver_policy':'by_start_time','opt_start_time':'<time ?>'"},
    {"pause", 1, "", "'pause_until':'<in 9000>'"},
    {"pause", 2, "timers", "'pause_until':'<in 35>'"},

    {"delivery", 3, "", "&puller"},
    {"delivery", 2, "push", "'deliver_subject':'push.%',&pusher"},
    {"puller", 60, "priority", "'priority_groups':['g'],'priority_policy':"
                               "('overflow'|'prioritized'|'pinned_client','priority_timeout':" HOUR ")"},
    {"puller", 40, "pull_limits", "'max_batch':(2|5),'max_waiting':(1|8)"},
    {"puller", 40, "pull_limits", "'max_expires':(50000000|" HOUR "),'max_bytes':(5000|50000)"},
    {"pusher", 30, "", "'deliver_group':'q'"},
    {"pusher", 40, "", "'idle_heartbeat':20" SECONDS ",(|'flow_control':true)"},
    {"pusher", 20, "", "'rate_limit_bps':800000000"},

    {"setting", 70, "wide", SEVEN(SEVEN("'k%':'',"))},
    {"setting", 70, "keys", "~order,(||'midge.max_pending_per_key':'2'),(|'midge.pin':'true'|'midge.look_ahead':'(1|4)')"},
    {"setting", 80, "dead", "'midge.dead_letter':'d.(x|x|{{key}})',&dead_setting"},
    {"setting", 20, "", "'midge.backoff':'~waits'"},
    {"waits", 1, "", "(1h|1h,2h)"},
    {"waits", 3, "timers", "(45s|45s,1h)"},
    {"dead_setting", 35, "keys", "~order,'midge.stop_key':'true'"},
    {"dead_setting", 35, "timers", "'midge.expire_after':'(42s|102s)'"},
    {"order", 1, "", "'midge.order_by':'(subject|token:2|token:2,3|header:Key)'"},

    {"edit", 2, "", "'max_deliver':(-1|2|4)"},
    {"edit", 2, "", "'max_ack_pending':(2|5|100)"},
    {"edit", 3, "", "'metadata':({&setting}|{&setting}|null)"},
    {"edit", 1, "", "('description':'d%'|'headers_only':(true|false)|'sample_freq':'10')"},
    {"edit", 1, "timers", "'ack_wait':(47|107|3600)" SECONDS},
    {"edit", 1, "push", "'deliver_subject':'push.%'"},

    {"pull", 100, "", "'batch':(1|2|5|20),('no_wait':true|'no_wait':true|'expires':100000000)"},
    {"pull", 30, "pull_limits", "'max_bytes':(10|7000|40000)"},
    {"pull", 10, "pull_limits", "'no_wait':false,'expires':250000000,'idle_heartbeat':100000000"},
    {"pull", 25, "priority", "('min_pending':3|'min_ack_pending':1|'priority':(1|9)|'id':'other')"},
    {"verdict", 8, "", "(+ACK|+ACK|+ACK|+ACK|+ACK|+TERM|+WPI|-NAK_1h)"},
    {"verdict", 4, "dead", "(+TERM|+TERM_why)"},
    {"verdict", 1, "timers", "-NAK_45s"},
    {"redrive", 25, "", "'key':'(a|b|s.a.x)'"},
    {"redrive", 25, "", "('max':1|'start_seq':2|'end_seq':2|'reason':'terminated')"},
    {"redrive", 20, "", "'stream':'D',(|'domain':'hub')"},

    /* ---- requests that change nothing ---- */

    {"query", 1, "", "api S INFO {}"},
    {"query", 2, "", "api S STREAM.(NAMES|LIST) {(|'offset':1|'subject':'s.a.x')}"},
    {"query", 2, "", "api ~stream STREAM.INFO.@ {'subjects_filter':'~filter',(|'offset':1)}"},
    {"query", 1, "", "api ~stream CONSUMER.(NAMES|LIST).@ {(|'offset':9)}"},
    {"query", 1, "", "api ~who CONSUMER.INFO.@ {}"},
    {"query", 4, "", "api ~stream STREAM.MSG.GET.@ {~get}"},
    {"query", 3, "", "direct ~stream - {~get}"},
    {"query", 4, "", "direct ~stream - {~get_many}"},
    {"query", 1, "", "direct ~stream ~subject {}"},
    {"get", 1, "", "(~from|'last_by_subj':'~filter'|'next_by_subj':'~filter',(|~from)),(|||'no_hdr':true)"},
    {"get_many", 1, "", "'batch':(2|50),~from,(|'next_by_subj':'~filter'),(||'max_bytes':(1|7000))"},
    {"get_many", 1, "", "'multi_last':['~filter',(|'s.c.x')],(|'batch':2),(|'up_to_seq':'#<seq ?>'|'up_to_time':'<time ?>')"},
    {"from", 1, "", "('seq':'#<(seq ?|last)>'|'seq':3|'start_time':'<time ?>')"},

    /* ---- requests that are mostly refused ---- */

    {"invalid", 3, "", "update ~stream - {~bad_stream}"},
    {"invalid", 3, "", "stream T ~replicas {&origin,~bad_stream}"},
    {"invalid", 3, "", "consumer ~who durable {&consumer,~bad_consumer}"},
    {"invalid", 3, "", "edit ~who (durable|create|pedantic) {(~bad_consumer|~start|~acks)}"},
    {"invalid", 4, "", "publish ~inlet (each|atomic) [~message,{'subject':'~subject',~bad_header}]"},
    {"invalid", 1, "", "publish ~inlet atomic_(gap|open) [~messages]"},
    {"invalid", 2, "", "api ~stream STREAM.MSG.GET.@ {(|~get_many|~get_many|~get,~get)}"},
    {"invalid", 1, "", "direct ~stream - {(|~get,~get_many|'seq':'x')}"},
    {"invalid", 1, "", "api ~stream STREAM.(PURGE|MSG.DELETE|SNAPSHOT|RESTORE).@ {('seq':2,'keep':2|'seq':-1)}"},
    {"invalid", 1, "", "api ~stream STREAM.SNAPSHOT.@ {'deliver_subject':'','no_consumers':true}"},
    {"invalid", 1, "", "api S (STREAM.(INFO|DELETE|PURGE).X|CONSUMER.(INFO|DELETE|PAUSE).(S|X).X) {}"},
    {"invalid", 1, "", "api ~who CONSUMER.UNPIN.@ {'group':'(|other)'}"},
    {"bad_stream", 1, "", "('max_age':(-1|5)|'duplicate_window':-1|'storage':'tape'|'max_msgs':'x'|'unknown':1)"},
    {"bad_stream", 1, "", "('subjects':['(s..a|>|$JS.API.x)']|'placement':{'preferred':'s1'}|'pedantic':true)"},
    {"bad_stream", 1, "", "('mirror':{'name':'S'},'subjects':['^.>']|'sources':[{'name':'a.b'}]|'republish':{'dest':'^.>'})"},
    {"bad_stream", 2, "!schedules", "~bad_source"},
    {"bad_stream", 1, "", "('discard_new_per_subject':true|'allow_msg_counter':true|'subject_delete_marker_ttl':5)"},
    {"bad_stream", 1, "", "'metadata':{'midge.(tier.local_bytes|tier.recover|tier.take_over|tier.x|order_by|accept_loss)':'x'}"},
    {"bad_stream", 1, "", "'metadata':{'midge.tier.(skip|read_only)':'x'}"},
    {"bad_source", 1, "", "'sources':[{'name':'X',('filter_subject':'s..>'|'subject_transforms':[{'src':'s..>'}])}]"},
    {"bad_consumer", 1, "", "('ack_policy':'x'|'opt_start_seq':3|'max_waiting':-1|'flow_control':true|'max_batch':-1)"},
    {"bad_consumer", 1, "", "('filter_subjects':['s.>','s.a.x']|'deliver_subject':'(a.*|$JS.ACK.x)'|'priority_groups':['a b'])"},
    {"bad_consumer", 1, "", "('direct':true|'sourcing':true,'max_batch':-1,'max_waiting':-1|'num_replicas':-1|'sample_freq':'x')"},
    {"bad_consumer", 1, "", "'metadata':{'midge.(order_by|look_ahead|dead_letter|stop_key|expire_after|backoff|x)':'*'}"},
    {"bad_header", 1, "", "'Nats-(TTL|Rollup|Incr|Schedule|Schedule-Next|Scheduler|Expected-Last-Sequence)':'x'"},
    {"bad_header", 1, "", "'Nats-Schedule':'@daily','Nats-Schedule-(Target|Source|TTL|Rollup|Time-Zone)':'*'"},

    /* ---- events: disturb.c lists their members ---- */

    {"event", 4, "", "event ~stream (stop|stop|lame_duck) {~where,&outage}"},
    {"event", 8, "crashes", "event ~stream (kill|power_cut) {~where,&outage}"},
    {"event", 2, "encryption", "event S (stop|kill) {'server':'all','rekey':'(aes|chacha)'}"},
    {"event", 1, "", "event S reload {~where}"},
    {"event", 6, "restores", "event ~stream restore {'dice':?}"},
    {"event", 3, "recreates", "event ~stream recreate {'dice':?};consumer S.C0 durable {&consumer}"},
    {"event", 8, "elections", "event ~stream (step_down|consumer_step_down|(step_down|meta_step_down)) {'server':?,'dice':?}"},
    {"event", 8, "scaling", "event ~stream scale {'dice':?}"},
    {"event", 16, "moves", "event ~stream (move|move|cancel_move|replace_peer|replace_consumer_peer|evacuate) {~where}"},
    {"event", 8, "new_disks", "event ~stream new_disk {~where}"},
    {"event", 2, "links", "event ~stream reset_link {~where}"},
    {"trouble", 2, "crashes", "event S (kill|power_cut)_in_write {~where}"},
    {"trouble", 3, "full_disks", "event S full_disk {~where}"},
    {"trouble", 6, "links", "event S (condition|condition|cut_link|hung_disk) {~where}"},
    {"where", 1, "!cluster", "'dice':?"},
    {"where", 1, "cluster", "'server':('leader'|?),'dice':?"},
    {"outage", 55, "cluster", "('server':'all'|'stay':true|'stay':true)"},
    {0},
};
/* clang-format on */
