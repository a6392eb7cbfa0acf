/* The options of libmicrohttpd's daemon are variadic, which Swift cannot call. */
#pragma once
#include <arpa/inet.h>
#include <microhttpd.h>
#include <stdio.h>
#include <unistd.h>
#include <string.h>

/* The caller undoes percent escapes itself: in a path, %2F is not a separator. */
static inline size_t chronik_mhd_keep_escapes(
    void *context, struct MHD_Connection *connection, char *text)
{
    (void)context;
    (void)connection;
    return strlen(text);
}

/* With a listener of -1 the daemon serves only the connections that are added to it. */
static inline struct MHD_Daemon *chronik_mhd_start(
    int listener,
    unsigned int connections,
    size_t connection_bytes,
    unsigned int idle_seconds,
    MHD_AccessHandlerCallback handler,
    MHD_RequestCompletedCallback completed,
    MHD_NotifyConnectionCallback opened_or_closed,
    void *context)
{
    unsigned int flags = MHD_USE_EPOLL_INTERNAL_THREAD | MHD_ALLOW_SUSPEND_RESUME;
    return MHD_start_daemon(
        listener < 0 ? flags | MHD_USE_NO_LISTEN_SOCKET : flags, 0, NULL, NULL, handler, context,
        MHD_OPTION_CONNECTION_LIMIT, connections,
        MHD_OPTION_CONNECTION_MEMORY_LIMIT, connection_bytes,
        MHD_OPTION_CONNECTION_TIMEOUT, idle_seconds,
        MHD_OPTION_UNESCAPE_CALLBACK, chronik_mhd_keep_escapes, NULL,
        MHD_OPTION_NOTIFY_COMPLETED, completed, context,
        MHD_OPTION_NOTIFY_CONNECTION, opened_or_closed, context,
        /* The daemon refuses this option, even with -1, when it is not to listen. */
        listener < 0 ? MHD_OPTION_END : MHD_OPTION_LISTEN_SOCKET, (MHD_socket)listener,
        MHD_OPTION_END);
}

static inline int chronik_mhd_descriptor(struct MHD_Connection *connection)
{
    return MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
}

/* Gives `descriptor` to the daemon as a connection from the peer of `original`, or closes it. */
static inline void chronik_mhd_add(struct MHD_Daemon *daemon, int descriptor, int original)
{
    struct sockaddr_storage address;
    socklen_t length = sizeof address;
    if (getpeername(original, (struct sockaddr *)&address, &length) != 0) {
        close(descriptor);
        return;
    }
    MHD_add_connection(daemon, descriptor, (struct sockaddr *)&address, length);
}

/* Writes the client's address as host:port or [host]:port, with port 0. */
static inline void chronik_mhd_peer(struct MHD_Connection *connection, char *text, size_t size)
{
    const struct sockaddr *address =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS)->client_addr;
    char host[INET6_ADDRSTRLEN] = "";
    if (address->sa_family == AF_INET6) {
        inet_ntop(AF_INET6, &((const struct sockaddr_in6 *)address)->sin6_addr, host, sizeof host);
        snprintf(text, size, "[%s]:0", host);
    } else {
        inet_ntop(AF_INET, &((const struct sockaddr_in *)address)->sin_addr, host, sizeof host);
        snprintf(text, size, "%s:0", host);
    }
}

static inline int chronik_mhd_is_completed(enum MHD_RequestTerminationCode code)
{
    return code == MHD_REQUEST_TERMINATED_COMPLETED_OK;
}

static inline int chronik_mhd_is_opened(enum MHD_ConnectionNotificationCode code)
{
    return code == MHD_CONNECTION_NOTIFY_STARTED;
}
