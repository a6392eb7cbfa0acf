import Bytes
import KafkaMessages
import KafkaServer
import NodeCore
import Platform

/// The handler of one API.
package protocol RequestHandler: Sendable {
    associatedtype Request: AuthorizedRequest
    /// The supported versions, which ApiVersions advertises.
    static var versions: ClosedRange<Int16> { get }
    /// Returns the response; `nil` if the request gets none.
    ///
    /// - Throws: ``ConnectionEnd`` for a failure that can be reported only by closing the
    ///   connection.
    func handle(
        _ request: Request,
        _ context: RequestContext
    ) async throws(ConnectionEnd) -> Request.Response?
}

/// A handler that sends its response itself, to save a task per request or to act after responding.
package protocol CallbackHandler: Sendable {
    associatedtype Request: AuthorizedRequest
    /// The supported versions, which ApiVersions advertises.
    static var versions: ClosedRange<Int16> { get }
    /// Called on the connection's loop; it must respond exactly once on that loop, possibly at
    /// once.
    func begin(_ request: Request, _ context: RequestContext, _ response: HandlerResponse<Request>)
}

/// The reason for closing a connection instead of responding.
package struct ConnectionEnd: Error {
    let reason: String

    package init(reason: String) { self.reason = reason }

    /// Closing the connection is the only way to report a refusal to a produce with acks=0.
    static let refusedWithoutResponse = ConnectionEnd(
        reason: "a produce with acks=0 is not authorized, or names an unknown topic id"
    )
}

// This is in the module of the produce and fetch handlers, so that it is specialized for them.
extension AnyRequestHandler {
    package init<H: RequestHandler>(_ handler: H) {
        self.init(H.versions) { (request: H.Request, context, response) in
            Task.immediate(executorPreference: context.client.loop) {
                do throws(ConnectionEnd) {
                    response.send(try await handler.handle(request, context))
                } catch {
                    response.close(error)
                }
            }
        }
    }

    package init<H: CallbackHandler>(_ handler: H) {
        self.init(H.versions) { (request: H.Request, context, response) in
            handler.begin(request, context, response)
        }
    }

    /// `begin` receives only the part of a request that is authorized.
    package init<R: AuthorizedRequest>(
        _ versions: ClosedRange<Int16>,
        _ begin: @escaping @Sendable (R, RequestContext, HandlerResponse<R>) -> Void
    ) {
        precondition(
            R.validVersions.lowerBound <= versions.lowerBound
                && versions.upperBound <= R.validVersions.upperBound,
            "\(R.apiKey) has versions \(R.validVersions), not \(versions)"
        )
        self.init(api: R.apiKey, versions: versions) {
            (reader: inout ByteReader, context, pending) throws(MalformedBytes) in
            var response = HandlerResponse<R>(
                pending: pending,
                version: context.apiVersion,
                correlationID: context.correlationID,
                maxResponseBytes: context.limits.maxResponseBytes
            )
            let request = try R(from: &reader, version: context.apiVersion)
            if let admitted = request.admit(context, &response) {
                begin(admitted, context, response)
            }
        }
    }
}
