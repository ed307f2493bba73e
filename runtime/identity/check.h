/* check.h: validates the claims of a JWT and reports problems in the Go server's wording
 * (docs/spec/accounts-auth.md, section 4).
 *
 * The functions add their findings to the caller's struct check and may run on any thread. Each activation
 * in an account's imports is itself a JWT and takes 0.1 ms. A time zone in user limits is loaded from the
 * system's zone database. */
#ifndef IDENTITY_CHECK_H
#define IDENTITY_CHECK_H

#include "identity/jwt.h"

enum { CHECK_TEXT_MAX = 4096 };

/* The findings of a validation. Initialize it with {0}. */
struct check {
    unsigned blocking; /* number of errors that make the claims invalid */
    unsigned time;     /* number of findings that the JWT has expired or is not yet valid */
    unsigned warnings;
    bool lines; /* input: separate the messages by newlines instead of spaces */
    size_t len;
    char text[CHECK_TEXT_MAX]; /* the messages, NUL-terminated and truncated to fit */
};

/* Validates everything except the validity period. */
void check_jwt(struct check *c, const struct jwt *t);
/* Validates the validity period at `now`, in Unix seconds. */
void check_time(struct check *c, const struct jwt *t, int64_t now);

/* The rest is private to this directory. check_blocking records one blocking error. */
__attribute__((format(printf, 2, 3))) void check_blocking(struct check *c, const char *fmt, ...);
/* Records a blocking error made of `before`, `text` quoted as by Go's %q, and `after`. */
void check_quoted(struct check *c, const char *before, slice text, const char *after);
/* Each of these validates one part of the claims. */
void check_subject(struct check *c, slice subject);
void check_permissions(struct check *c, const struct claim_permissions *p);
void check_user_limits(struct check *c, const struct claim_user_limits *l);
void check_account(struct check *c, const struct jwt *t);
/* Returns whether the pattern `of` matches every subject that `subject` matches. */
bool check_is_subset(slice subject, slice of);

#endif
