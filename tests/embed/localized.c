/* A host whose locale has a decimal comma. It succeeds if the server reads and reports a fraction correctly.
 */
#include <locale.h>
#include <midge.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

int main(void)
{
    const char *config = "authorization { timeout: 59.5 }\nsystem_account: SYS\n"
                         "accounts { SYS { users: [{user: s, password: s}] } }";
    const char *request = "CONNECT {\"user\":\"s\",\"pass\":\"s\"}\r\nSUB inbox 1\r\n"
                          "PUB $SYS.REQ.SERVER.PING.VARZ inbox 0\r\n\r\n";
    static char line[1 << 16];
    int fd;
    if (setlocale(LC_NUMERIC, "") == NULL || strcmp(localeconv()->decimal_point, ",") != 0) {
        fputs("the locale has no decimal comma\n", stderr);
        return 1;
    }
    midge_server *server = midge_server_new();
    midge_server_set_listen(server, false);
    if (midge_server_start(server, config, NULL) != MIDGE_OK ||
        midge_server_connect(server, &fd, NULL) != MIDGE_OK ||
        send(fd, request, strlen(request), MSG_NOSIGNAL) < 0)
        return 1;
    FILE *in = fdopen(fd, "r");
    while (fgets(line, sizeof line, in) != NULL && line[0] != '{')
        continue;
    fclose(in);
    midge_server_free(server);
    return strstr(line, "\"auth_timeout\":59.5,") == NULL;
}
