import KafkaMessages
import KafkaServer
import RecordAPIs

/// Serves a request with another handler, or else has the group's coordinator serve it.
///
/// Like any handler, it gets only the part of a request that this node has authorized.
package struct ForwardingHandler<Local: RequestHandler>: RequestHandler
where Local.Request: GroupRequest {
    package static var versions: ClosedRange<Int16> { Local.versions }

    let local: Local
    let forwarder: GroupRequestForwarder

    package func handle(
        _ request: Local.Request,
        _ context: RequestContext
    ) async throws(ConnectionEnd) -> Local.Request.Response? {
        try await forwarder.respond(to: request, version: context.apiVersion, context) {
            () async throws(ConnectionEnd) in
            try await local.handle(request, context)
        }
    }
}

extension Workarounds {
    package func forwarding<Local: RequestHandler>(_ local: Local) -> ForwardingHandler<Local> {
        ForwardingHandler(local: local, forwarder: forwarder)
    }
}
