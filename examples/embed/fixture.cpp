// A server as a C++ test fixture: each object has a real NATS server on a free port, for any client library.
#include <midge.h>

#include <memory>
#include <print>
#include <stdexcept>
#include <string>

#include <unistd.h>

class NatsServer
{
  public:
    explicit NatsServer(const std::string &config = "")
    {
        check(midge_server_start(server_.get(), ("listen: \"127.0.0.1:-1\"\n" + config).c_str(), &error_));
        check(midge_server_wait_ready(server_.get(), -1, &error_));
    }

    std::string url() const
    {
        return "nats://127.0.0.1:" + std::to_string(midge_server_port(server_.get()));
    }

    // Returns the first line that the server sends to a client.
    std::string info()
    {
        int fd = -1;
        check(midge_server_connect(server_.get(), &fd, &error_));
        std::string line;
        for (char c = 0; c != '\n' && read(fd, &c, 1) == 1;)
            line += c;
        close(fd);
        return line;
    }

  private:
    void check(midge_status status) const
    {
        if (status != MIDGE_OK)
            throw std::runtime_error(error_.text);
    }

    std::unique_ptr<midge_server, decltype(&midge_server_free)> server_{midge_server_new(),
                                                                        midge_server_free};
    midge_error error_{};
};

int main()
{
    NatsServer first("server_name: one"), second("server_name: two");
    if (first.url() == second.url())
        return 1;
    if (first.info().contains("\"one\""))
        std::println("server 1 answers");
    if (second.info().contains("\"two\""))
        std::println("server 2 answers");
}
