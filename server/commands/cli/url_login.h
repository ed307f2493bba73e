/* url_login.h: the logins in a list of server URLs, which has commas between them.
 *
 * The functions accept any text. Results live in the current scope (cli.h). */
#ifndef SERVER_CLI_URL_LOGIN_H
#define SERVER_CLI_URL_LOGIN_H

#include "server/commands/cli/cli.h"

/* A user without a password is a token. */
struct url_login {
    slice user, password;
};

/* Returns the first login, decoded. Its user is empty if no URL has one. */
struct url_login url_login_first(slice urls);
/* Returns the URLs without their logins. With `keeps_users`, only the passwords are removed. */
slice url_login_remove(slice urls, bool keeps_users);

#endif
