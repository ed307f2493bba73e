/* The grammars of addresses, URLs, timestamps and cron expressions. Each reads the whole input. */
#include "base/address.h"
#include "base/cron.h"
#include "base/time_text.h"
#include "base/timestamp.h"
#include "base/url.h"
#include "fuzz.h"

static bool has(slice text, char c)
{
    return memchr(slice_ptr(text), c, text.len) != NULL;
}

static void check_address(slice text)
{
    const struct address a = address_read(text);
    size_t brackets = text.len - a.host.len - a.has_port - a.port.len;
    int64_t strict, loose;
    fuzz_check((brackets == 0 || brackets == 2) && !has(a.port, ':'));
    if (a.flaw == ADDRESS_OK)
        fuzz_check(!has(a.host, '[') && !has(a.host, ']') && (brackets == 2 || !has(a.host, ':')));
    if (address_read_port(a.port, PORT_DIGITS, &strict))
        fuzz_check(strict >= 0 && address_read_port(a.port, PORT_PADDED, &loose) && loose == strict);
}

/* The parts add up to the text, and no credentials remain in the address. */
static void check_url(slice text, enum url_syntax syntax)
{
    const struct url u = url_read(text, syntax);
    slice fragment = slice_from(u.rest, u.authority.len + u.target.len);
    fuzz_check(slice_starts(text, u.scheme) && slice_starts(u.rest, u.authority));
    fuzz_check(u.login.len == u.user.len + u.has_password + u.password.len);
    fuzz_check(u.authority.len == u.login.len + u.has_login + u.address.len);
    fuzz_check(u.target.len == u.path.len + has(u.target, '?') + u.query.len);
    fuzz_check(fragment.len == 0 || fragment.ptr[0] == '#');
    fuzz_check(!has(u.address, '@') && !has(u.user, ':') && !has(u.path, '?'));
    fuzz_check(!url_is_scheme(u.scheme) || u.has_scheme);
}

static void check_escapes(slice text)
{
    uint8_t *out = malloc(text.len + 1);
    size_t len;
    bool valid = url_unescape(text, false, out, &len);
    fuzz_check(has(text, '%') ? len < text.len : valid && slice_eq(slice_make(out, len), text));
    free(out);
}

/* Both readers get the same time back from its text in UTC. */
static void check_timestamp(slice text)
{
    struct timestamp t, again;
    struct timestamp_error error;
    char buf[TIME_TEXT_MAX];
    int seconds;
    fuzz_check(!timestamp_read_time_of_day(text, &seconds) || (seconds >= 0 && seconds < 86400));
    if ((!timestamp_read(text, &t, &error) && !timestamp_read_typed(text, &t)) ||
        llabs(t.seconds) > 9000000000)
        return;
    slice written = time_text(t.seconds * 1000000000 + t.nanos, buf);
    fuzz_check(timestamp_read(written, &again, &error) && again.seconds == t.seconds &&
               again.nanos == t.nanos);
    fuzz_check(timestamp_read_typed(written, &again) && again.seconds == t.seconds && again.nanos == t.nanos);
}

static void check_cron(slice text)
{
    struct cron c;
    if (!cron_read(text, &c))
        return;
    fuzz_check(
        (c.second >> 60 | c.minute >> 60 | c.hour >> 24 | c.day >> 32 | c.month >> 13 | c.weekday >> 7) == 0);
    fuzz_check(((c.day | c.month) & 1) == 0);
    fuzz_check((!c.any_day || c.day == 0xfffffffe) && (!c.any_weekday || c.weekday == 0x7f));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    slice text = slice_make(data, size);
    check_address(text);
    for (enum url_syntax syntax = URL_REFERENCE; syntax <= URL_TARGET; syntax++)
        check_url(text, syntax);
    check_escapes(text);
    check_timestamp(text);
    check_cron(text);
    return 0;
}
