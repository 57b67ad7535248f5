// The compiled part of Asio's TLS; the rest is in kernel/lib/asio.
#include <boost/asio/ssl/impl/src.hpp>
