/* consumer_stories.h: what test_consumer_go.c plays. */
#ifndef TESTS_CONSUMER_STORIES_H
#define TESTS_CONSUMER_STORIES_H

#define OPEN  "{\"durable_name\":\"c\",\"ack_policy\":\"explicit\""
#define PULL  OPEN "}"
#define BIG   "put a.x big\n"
#define BIG10 BIG BIG BIG BIG BIG BIG BIG BIG BIG BIG
#define SIX   "put a.x 1\nput a.y 2\nput a.z 3\nput a.x 4\nput a.y 5\nput a.y 6\n"

/* covers: JS-140 JS-141 JS-142 JS-143 JS-144 JS-145 JS-146 JS-147 JS-148 JA-172 */
static const struct story pull_requests[] = {
    {"bodies", "", "", PULL,
     SIX "put a.x 7\nput a.x 8\nfetch in.1\nfetch in.2 2\nfetch in.1 junk\nfetch in.2 0\nfetch in.1 -3\n"
         "fetch in.2  {\"batch\":2} \ninfo"},
    {"round robin", "", "", PULL, "fetch in.1 3\nfetch in.2 2\n" SIX "puth a.x h\ninfo"},
    {"expiry", "", "", PULL,
     "fetch in.1 {\"batch\":5,\"expires\":1200000000}\nfetch in.2 "
     "{\"batch\":5,\"max_bytes\":1000,\"expires\":1600000000}\nput a.x 1\ninfo\nwait 2000\ninfo"},
    {"expiry without a batch", "", "", PULL, "fetch in.1 {\"expires\":400000000}\nwait 1600"},
    {"no wait", "", "", PULL,
     "fetch in.1 {\"batch\":3,\"no_wait\":true}\nfetch in.1 "
     "{\"batch\":3,\"no_wait\":true,\"expires\":1200000000}\nput a.x 1\nput a.x 2\nput a.x 3\nfetch in.1 "
     "{\"batch\":1,\"no_wait\":true}\nfetch in.1 {\"batch\":3,\"no_wait\":true}\nwait 1200\ninfo"},
    {"requests pending", "", "", OPEN ",\"max_ack_pending\":1}",
     "put a.x 1\nput a.x 2\nput a.x 3\nfetch in.1 {\"batch\":5,\"expires\":5000000000}\n"
     "fetch in.2 {\"batch\":1,\"no_wait\":true}\ninfo"},
    {"max bytes", "", "", PULL,
     "put a.x 0123456789\nput a.x 0123456789\nput a.x 0123456789\nfetch in.1 "
     "{\"batch\":1,\"max_bytes\":1000}\n"
     "fetch in.2 {\"batch\":5,\"max_bytes\":100}\nfetch in.1 {\"batch\":5,\"max_bytes\":10}\ninfo"},
    {"refused", "", "",
     OPEN ",\"max_batch\":10,\"max_expires\":5000000000,\"max_bytes\":2048,\"max_waiting\":2}",
     "fetch in.1 {\"batch\":11}\nfetch in.1 11\nfetch in.1 {\"batch\":1,\"expires\":6000000000}\n"
     "fetch in.1 {\"batch\":1,\"expires\":1000000000,\"idle_heartbeat\":600000000}\n"
     "fetch in.1 {\"batch\":1,\"idle_heartbeat\":600000000}\nfetch in.1 {\"max_bytes\":2049}\nfetch in.1 "
     "{bad\n"
     "fetch in.1 {\"batch\":\"x\"}\nfetch in.1 {\"batch\":1,\"id\":\"x\"}\nfetch in.1 "
     "{\"batch\":1,\"min_pending\":1}\n"
     "fetch in.1 {\"batch\":1,\"priority\":10}\nfetch in.1 {\"priority\":-1}\nfetch in.1 "
     "{\"group\":\"unknown\"}\n"
     "fetch in.1 1\nfetch in.1 1\ninfo\n"
     "fetch in.1 {\"expires\":5000000000,\"idle_heartbeat\":1000000000}\ninfo"},
    {"heartbeat", "", "", PULL,
     "put a.x 1\nfetch in.1 {\"batch\":2,\"expires\":4000000000,\"idle_heartbeat\":1600000000}\nwait 5200"},
};

/* covers: JS-162 JS-163 JS-165 JS-166 JS-167 JS-168 JS-169 JS-170 JS-200 JA-192 JA-193 JA-194 JA-197 JA-235
 */
static const struct story acks[] = {
    {"floors", "", "", PULL,
     SIX
     "fetch in.1 5\nack 3 3 in.2\ninfo\nack 5 5 in.2 +ACK\ninfo\nack 1 1 in.2 +OK\ninfo\nack 2 2 -\ninfo\n"
     "ack 4 4 in.2\ninfo\nack 4 4 in.2\nack 9 9 in.2\nack x 1 in.2\nack 4 4 in.2 junk\ninfo"},
    {"nak", "", "", PULL,
     "put a.x 1\nput a.x 2\nput a.x 3\nfetch in.1 2\nack 2 2 in.2 -NAK\nack 1 1 in.2 -NAK\nfetch in.1 "
     "3\ninfo\nack 2 2 in.2 -NAK 1600ms\nfetch in.1 1\nwait 2800\nack 1 1 in.2 -NAK "
     "{\"delay\":1600000000}\nfetch in.1 1\nwait 2800\nack 3 3 in.2 -NAK soon\nfetch in.1 1\nack 7 7 in.2 "
     "-NAK\nack 1 1 -\nack 2 2 -\nack 3 3 -\ninfo"},
    {"term and next", "", "", PULL,
     "put a.x 1\nput a.x 2\nput a.x 3\nput a.x 4\nfetch in.1 1\nack 1 1 in.1 +NXT\nack 2 2 in.1 +NXT 2\n"
     "ack 3 3 in.2 +TERM no good\nack 3 3 in.2 +TERM\nack 4 4 in.1 +NXT "
     "{\"batch\":1,\"no_wait\":true}\ninfo"},
    {"all", "", "", "{\"durable_name\":\"c\",\"ack_policy\":\"all\"}",
     SIX "fetch in.1 6\nack 3 3 in.2\ninfo\nack 2 2 in.2\ninfo\nack 5 5 in.2 -NAK\nfetch in.1 1\ninfo\nack 5 "
         "5 in.2\ninfo\n"
         "ack 6 7 in.2\ninfo"},
    {"none", "", "", "{\"durable_name\":\"c\",\"ack_policy\":\"none\"}",
     SIX "fetch in.1 4\nack 2 2 in.2\ninfo"},
    {"sampled", "", "", OPEN ",\"sample_freq\":\"100%\"}",
     "put a.x 1\nput a.x 2\nfetch in.1 2\nack 1 1 in.2\nack 1 1 in.2\nack 2 2 in.2 +TERM\ninfo"},
    {"progress", "", "", OPEN ",\"ack_wait\":3200000000}",
     "put a.x 1\nfetch in.1 3\nwait 2000\nack 1 1 in.2 +WPI\nwait 2000\nack 1 1 in.2 +WPI\nwait "
     "2000\ninfo\nwait 2800\ninfo"},
};

/* covers: JS-123 JS-124 JS-125 JS-126 JS-127 JS-182 */
static const struct story starts[] = {
    {"all", "", SIX, PULL, "info\nfetch in.1 1\ninfo"},
    {"all, filtered", "", SIX, OPEN ",\"filter_subject\":\"a.y\"}",
     "info\nfetch in.1 2\ninfo\nack 2 1 in.2\ninfo"},
    {"two filters", "", SIX "put a.y.1 7\n", OPEN ",\"filter_subjects\":[\"a.x\",\"a.y.>\"]}",
     "info\nfetch in.1 9\ninfo\nput a.y.2 8\nput a.y 9\ninfo"},
    {"new", "", SIX, OPEN ",\"deliver_policy\":\"new\"}", "info\nput a.x 7\nfetch in.1 1\ninfo"},
    {"new on empty", "", "", OPEN ",\"deliver_policy\":\"new\"}", "info\nput a.x 7\nfetch in.1 1\ninfo"},
    {"last", "", SIX, OPEN ",\"deliver_policy\":\"last\"}", "info\nfetch in.1 2\nput a.x 7\ninfo"},
    {"last, filtered", "", SIX, OPEN ",\"deliver_policy\":\"last\",\"filter_subject\":\"a.x\"}",
     "info\nfetch in.1 2\nput a.x 7\ninfo"},
    {"last, no match", "", SIX "drop 1\n", OPEN ",\"deliver_policy\":\"last\",\"filter_subject\":\"a.q\"}",
     "info\nfetch in.1 2\nput a.q 7\ninfo"},
    {"last per subject", "", SIX, OPEN ",\"deliver_policy\":\"last_per_subject\",\"filter_subject\":\"a.*\"}",
     "info\nfetch in.1 9\nput a.x 7\nput a.x 8\ninfo"},
    {"last per subject, none", "", SIX,
     OPEN ",\"deliver_policy\":\"last_per_subject\",\"filter_subject\":\"a.q\"}",
     "info\nfetch in.1 9\nput a.q 7\ninfo"},
    {"last per subject of one", ",\"max_msgs_per_subject\":1", SIX,
     OPEN ",\"deliver_policy\":\"last_per_subject\",\"filter_subject\":\"a.*\"}", "info\nfetch in.1 9\ninfo"},
    {"sequence", "", SIX, OPEN ",\"deliver_policy\":\"by_start_sequence\",\"opt_start_seq\":4}",
     "info\nfetch in.1 9\ninfo"},
    {"sequence gone", "", SIX "purge >\nput a.x 7\n",
     OPEN ",\"deliver_policy\":\"by_start_sequence\",\"opt_start_seq\":2}", "info\nfetch in.1 9\ninfo"},
    {"time", "", SIX,
     OPEN ",\"deliver_policy\":\"by_start_time\",\"opt_start_time\":\"2020-01-01T00:00:00Z\"}",
     "info\nfetch in.1 9\ninfo"},
    {"time, filtered", "", SIX,
     OPEN ",\"deliver_policy\":\"by_start_time\",\"opt_start_time\":\"2020-01-01T00:00:00Z\",\"filter_"
          "subject\":\"a.z\"}",
     "info\nfetch in.1 9\ninfo"},
    {"time to come", "", SIX,
     OPEN ",\"deliver_policy\":\"by_start_time\",\"opt_start_time\":\"2200-01-01T00:00:00Z\"}",
     "info\nfetch in.1 9\nput a.x 7\ninfo"},
    {"emptied", "", SIX "purge >\n", PULL, "info\nfetch in.1 9\nput a.x 7\ninfo"},
};

/* covers: JS-172 JS-190 JS-199 */
static const struct story limits[] = {
    {"max_ack_pending", "", "", OPEN ",\"max_ack_pending\":2}",
     "put a.x 1\nput a.x 2\nput a.x 3\nput a.x 4\nfetch in.1 9\ninfo\nack 1 1 in.2 -NAK\ninfo\nack 2 2 "
     "-\ninfo\n"
     "update " OPEN ",\"max_ack_pending\":5}\ninfo"},
    {"headers only", "", "", OPEN ",\"headers_only\":true}",
     "put a.x 12345\nputh a.x 123\nput a.x \nfetch in.1 3"},
};

/* covers: JS-173 JS-174 JS-175 JS-176 JS-177 JS-178 JA-198 */
static const struct story redelivery[] = {
    {"in order", "", "", OPEN ",\"ack_wait\":2000000000}",
     "put a.x 1\nput a.x 2\nput a.x 3\nfetch in.1 2\nwait 3200\ninfo\nfetch in.1 3\ninfo\nack 1 1 -\nack 2 2 "
     "-\nack 3 5 -\ninfo"},
    {"backoff", "", "", OPEN ",\"max_deliver\":5,\"backoff\":[1600000000,3600000000]}",
     "put a.x 1\nfetch in.1 9\nwait 2400\ninfo\nwait 1200\ninfo\nwait 2800\ninfo"},
    {"once", "", "", OPEN ",\"max_deliver\":1,\"ack_wait\":1600000000}",
     "put a.x 1\nput a.x 2\nfetch in.1 1\nwait 2800\ninfo\nack 1 1 in.2\ninfo\nfetch in.1 1\ninfo"},
    {"twice", "", "", OPEN ",\"max_deliver\":2,\"ack_wait\":1600000000,\"max_ack_pending\":1}",
     "put a.x 1\nput a.x 2\nfetch in.1 3\nwait 2400\ninfo\nwait 2400\ninfo\nack 1 1 in.2\ninfo"},
};

/* covers: JS-119 JS-120 JS-179 JS-183 JS-184 JS-185 JS-186 JS-187 JA-199 */
static const struct story removals[] = {
    {"deleted", "", "", PULL,
     SIX "fetch in.1 3\ndrop 5\ninfo\ndrop 2\ninfo\ndrop 1\ninfo\nack 3 3 in.2\ninfo\nfetch in.1 9\ninfo"},
    {"deleted when due", "", "", PULL, SIX "fetch in.1 2\nack 1 1 - -NAK\ndrop 1\nfetch in.1 1\ninfo"},
    {"purged", "", "", PULL, SIX "fetch in.1 3\npurge >\ninfo\nput a.x 7\nfetch in.1 1\ninfo"},
    {"purged elsewhere", "", "", OPEN ",\"filter_subject\":\"a.x\"}",
     SIX "fetch in.1 1\npurge a.y\ninfo\nfetch in.1 1\ninfo"},
    {"purged inside", "", "", PULL, SIX "fetch in.1 3\npurge a.y\nfetch in.1 9"},
    {"purged one filter", "", "", OPEN ",\"filter_subjects\":[\"a.x\",\"a.y\"]}",
     SIX "fetch in.1 1\npurge a.y\ninfo\nfetch in.1 9\ninfo"},
    {"work queue", ",\"retention\":\"workqueue\"", "", PULL,
     SIX "fetch in.1 4\nack 2 2 in.2\nack 3 3 - +TERM\ninfo\nack 1 1 in.2 -NAK\nfetch in.1 9\ninfo"},
};

/* covers: JS-131 JS-132 JS-135 JS-136 JS-137 JS-151 JS-161 JS-202 JA-191 */
static const struct story pushes[] = {
    {"interest", "", "", OPEN ",\"deliver_subject\":\"push\"}",
     SIX "info\nsub push\ninfo\nunsub push\nput a.x 7\ninfo\nsub push\nack 3 3 in.2\nack 1 1 "
         "in.2\ninfo\nfetch in.1 1"},
    {"no acks", "", "", "{\"durable_name\":\"c\",\"ack_policy\":\"none\",\"deliver_subject\":\"push\"}",
     "sub push\n" SIX "info"},
    {"flow control", "", "",
     OPEN ",\"deliver_subject\":\"push\",\"idle_heartbeat\":2000000000,\"flow_control\":true,\"max_ack_"
          "pending\":-1}",
     "sub push\n" BIG10 BIG10 BIG10 "wait 2800\nflow\nwait 400\nflow Nats-Last-Stream: 5\ninfo"},
    {"flow control acks", "", "",
     "{\"durable_name\":\"c\",\"ack_policy\":\"flow_control\",\"deliver_subject\":\"push\",\"idle_"
     "heartbeat\":1000000000,\"flow_control\":true,\"max_ack_pending\":3}",
     "sub push\n" SIX "info\nflow Nats-Last-Consumer: 2|Nats-Last-Stream: 2\ninfo\n"
     "flow Nats-Last-Consumer: 4|Nats-Last-Stream: 4\ninfo\nwait 5200\ninfo"},
    {"heartbeat", "", "", OPEN ",\"deliver_subject\":\"push\",\"idle_heartbeat\":2000000000}",
     "sub push\nput a.x 1\nwait 5000\npause\nput a.x 2\nwait 1600\ninfo"},
};

/* covers: JS-153 JS-154 JS-155 JS-156 JS-157 JS-158 JS-159 JA-234 */
static const struct story priorities[] = {
    {"overflow", "", "", OPEN ",\"priority_groups\":[\"g\"],\"priority_policy\":\"overflow\"}",
     "fetch in.1 {\"batch\":9,\"group\":\"g\",\"min_pending\":3}\nput a.x 1\nput a.x 2\ninfo\nput a.x "
     "3\ninfo\n"
     "fetch in.2 {\"batch\":1,\"group\":\"g\"}\nfetch in.3 "
     "{\"batch\":2,\"group\":\"g\",\"min_ack_pending\":2}\ninfo\n"
     "fetch in.1 {\"batch\":1}\nfetch in.1 {\"batch\":1,\"group\":\"h\"}\nfetch in.1 "
     "{\"group\":\"g\",\"id\":\"x\"}"},
    {"prioritized", "", "", OPEN ",\"priority_groups\":[\"g\"],\"priority_policy\":\"prioritized\"}",
     "fetch in.1 {\"batch\":2,\"group\":\"g\",\"priority\":5}\nfetch in.2 "
     "{\"batch\":2,\"group\":\"g\",\"priority\":1}\n"
     "fetch in.3 {\"batch\":2,\"group\":\"g\",\"priority\":1}\nfetch in.4 1\n" SIX "put a.x 7\ninfo"},
    {"pinned", "", "", OPEN ",\"priority_groups\":[\"g\"],\"priority_policy\":\"pinned_client\"}",
     "put a.x 1\nput a.x 2\nput a.x 3\nput a.x 4\nfetch in.1 {\"batch\":1,\"group\":\"g\"}\n"
     "fetch in.2 {\"batch\":1,\"group\":\"g\"}\ninfo\nfetch in.1 "
     "{\"batch\":1,\"group\":\"g\",\"id\":\"$PIN\"}\n"
     "fetch in.3 {\"batch\":1,\"group\":\"g\",\"id\":\"abc\"}\nunpin g\ninfo\n"
     "fetch in.4 {\"batch\":1,\"group\":\"g\",\"id\":\"abc\"}\nfetch in.4 "
     "{\"batch\":1,\"group\":\"g\",\"id\":\"$PIN\"}\ninfo"},
    {"pinned for a while", "", "",
     OPEN
     ",\"priority_groups\":[\"g\"],\"priority_policy\":\"pinned_client\",\"priority_timeout\":2000000000}",
     "put a.x 1\nput a.x 2\nput a.x 3\nfetch in.1 {\"batch\":1,\"group\":\"g\"}\nfetch in.2 "
     "{\"batch\":1,\"group\":\"g\"}\nwait 3200\ninfo"},
    {"no group", "", "", OPEN ",\"priority_groups\":[\"g\"],\"priority_policy\":\"pinned_client\"}",
     "put a.x 1\nput a.x 2\nfetch in.1 1\ninfo"},
};

/* covers: JS-188 JS-191 JS-193 JS-201 JA-133 JA-134 JA-135 */
static const struct story changes[] = {
    {"filter", "", "", OPEN ",\"filter_subject\":\"a.x\"}",
     SIX "fetch in.1 1\ninfo\nupdate " OPEN ",\"filter_subject\":\"a.y\"}\ninfo\nfetch in.1 9\ninfo"},
    {"pause", "", "", PULL,
     "put a.x 1\nput a.x 2\nfetch in.1 1\npause\ninfo\nfetch in.2 {\"no_wait\":true}\nack 1 1 in.2 -NAK\n"
     "resume\ninfo\nfetch in.1 2\ninfo"},
    {"reset", "", "", PULL,
     SIX "fetch in.1 4\nack 1 1 -\nack 2 2 -\ninfo\nreset\ninfo\nfetch in.1 1\nreset "
         "{\"seq\":2}\ninfo\nfetch in.1 9\n"
         "reset {\"seq\":20}\ninfo"},
    {"reset not below its start", "", SIX,
     OPEN ",\"deliver_policy\":\"by_start_sequence\",\"opt_start_seq\":3}",
     "reset {\"seq\":2}\nreset {\"seq\":4}\ninfo"},
    {"reset not allowed", "", SIX, OPEN ",\"deliver_policy\":\"last\"}", "reset {\"seq\":2}\nreset\ninfo"},
};

#endif
