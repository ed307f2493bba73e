#include "jetstream/node/core/node_state.h"

#include "base/must.h"

struct call {
    struct net_task post; /* Must be the first member. */
    void (*fn)(struct js_account *, slice stream, const struct js_args *);
    struct js_account *account;
    slice stream;
    struct js_args args;
    uint8_t bytes[];
};

static void run(struct net_task *task, struct net_loop *)
{
    struct call *c = (struct call *)task;
    c->fn(c->account, c->stream, &c->args);
    free(c);
}

void js_call_api(struct js_account *a, const char *stream,
                 void (*fn)(struct js_account *, slice stream, const struct js_args *), struct js_args args)
{
    struct call *c = must_malloc(sizeof *c + strlen(stream) + args.name.len + args.text.len);
    uint8_t *to = c->bytes;
    *c = (struct call){.post.fn = run, .fn = fn, .account = a, .args = args};
    c->stream = bytes_keep(&to, slice_str(stream));
    c->args.name = bytes_keep(&to, args.name);
    c->args.text = bytes_keep(&to, args.text);
    net_post(a->node->api_loop, &c->post);
}
