/* The HTML pages: the list of endpoints, and the dashboard, whose script queries the JSON endpoints. */
#include "base/path.h"
#include "server/monitor/view_request.h"

/* Mentioning __TIME__ here disables ccache's direct mode, which would miss changes of an #embed file. */
static const uint8_t dashboard[] = {
#embed "dashboard.html"
};

static const char style[] =
    "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n"
    "<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n"
    "<meta name=\"color-scheme\" content=\"light dark\">\n<link rel=\"icon\" href=\"data:,\">\n"
    "<title>NATS server</title>\n"
    "<style>body { font: 17px/1.5 system-ui, sans-serif; margin: 32px } a { display: block; padding: 3px 0 "
    "}\n"
    ".endpoint { font: 13px monospace; opacity: .6 } .version, .help { margin-top: 20px }</style>\n"
    "</head>\n<body>\n<h1>NATS server</h1>\n";

/* Writes the list of endpoints. The links are relative, so that they also work behind a proxy. This page's
 * URL has no trailing slash, so each link starts with the last segment of the base path. */
void view_root(struct view_request *a)
{
    static const char *const rows[][2] = {
        {"/varz", "General"},       {"/jsz", "JetStream"},          {"/connz", "Connections"},
        {"/accountz", "Accounts"},  {"/accstatz", "Account Stats"}, {"/subsz", "Subscriptions"},
        {"/routez", "Routes"},      {"/leafz", "LeafNodes"},        {"/gatewayz", "Gateways"},
        {"/raftz", "Raft Groups"},  {"/healthz", "Health Probe"},   {"/debug/vars", "Expvar"},
        {"/metrics", "Prometheus"}, {"/clusterz", "Cluster"},       {"/dashboard", "Dashboard"},
    };
    slice base = path_base(a->monitor->base);
    view_count_request(a, MONITOR_ROOT);
    codec_out_put(&a->text.out, slice_str(style));
    for (size_t i = 0; i < countof(rows); i++) {
        codec_out_put(&a->text.out, SLICE_LIT("<a href=\"./"));
        text_html(&a->text, base);
        text_printf(&a->text, "%s\">%s <span class=\"endpoint\">%s</span></a>\n",
                    rows[i][0] + (base.len == 0), rows[i][1], rows[i][0]);
    }
    text_printf(
        &a->text,
        "<a href=https://github.com/nats-io/nats-server class='version'>v%s</a>\n"
        "<a href=https://docs.nats.io/running-a-nats-service/nats_admin/monitoring class=\"help\">Help</a>\n"
        "</body>\n</html>\n",
        OPTIONS_VERSION);
    a->type = "text/html; charset=utf-8";
    view_end(a, a->home);
}

void view_dashboard(struct view_request *a)
{
    codec_out_put(&a->text.out, slice_make(dashboard, sizeof dashboard));
    a->type = "text/html; charset=utf-8";
    view_end(a, a->home);
}
