import Bytes
import KafkaMessages
import KafkaServer
import NodeCore
import Platform

/// The work of one API.
package protocol RequestHandler: Sendable {
    associatedtype Request: AuthorizedRequest
    /// The versions that work, which is what ApiVersions advertises.
    static var versions: ClosedRange<Int16> { get }
    /// `nil` when nothing is to be answered.
    ///
    /// - Throws: ``ConnectionEnd`` when the peer can be told of a failure in no other way.
    func handle(
        _ request: Request,
        _ context: RequestContext
    ) async throws(ConnectionEnd) -> Request.Response?
}

/// The work of an API that gives its answer itself: to spare a task per request, or to act after it.
package protocol CallbackHandler: Sendable {
    associatedtype Request: AuthorizedRequest
    /// The versions that work, which is what ApiVersions advertises.
    static var versions: ClosedRange<Int16> { get }
    /// Gives its answer once, on the connection's loop, on which it is called; maybe at once.
    func begin(_ request: Request, _ context: RequestContext, _ response: HandlerResponse<Request>)
}

/// Why a connection is to be closed in place of an answer.
package struct ConnectionEnd: Error {
    let reason: String

    package init(reason: String) { self.reason = reason }

    /// A produce with acks=0 learns of a refusal in no other way.
    static let refusedWithoutResponse = ConnectionEnd(
        reason: "a produce with acks=0 is not authorized, or names an unknown topic id"
    )
}

// In the module of the produce and fetch handlers, so that these are specialized for them.
extension AnyRequestHandler {
    package init<H: RequestHandler>(_ handler: H) {
        self.init(H.versions) { (request: H.Request, context, response) in
            Task.immediate(executorPreference: context.client.loop) {
                do throws(ConnectionEnd) {
                    response.give(try await handler.handle(request, context))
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

    /// `begin` gets only what the request's declaration admits.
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
