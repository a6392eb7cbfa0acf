import Bytes
import KafkaMessages
import NodeCore
import Security

/// A type-erased handler, which decodes a request body, authorizes it and starts the work.
package struct AnyRequestHandler: Sendable {
    let api: APIKey
    let versions: ClosedRange<Int16>
    /// Runs to the request's ordering point, on the connection's loop.
    let begin:
        @Sendable (inout ByteReader, RequestContext, PendingResponse) throws(MalformedBytes) -> Void

    package init(
        api: APIKey,
        versions: ClosedRange<Int16>,
        begin:
            @escaping @Sendable (inout ByteReader, RequestContext, PendingResponse)
            throws(MalformedBytes) -> Void
    ) {
        self.api = api
        self.versions = versions
        self.begin = begin
    }
}

/// The sender, version and limits of a request.
package struct RequestContext: Sendable {
    package let client: ClientConnection
    /// The client's identity when the request started.
    package let identity: ClientIdentity
    package let access: Access
    package let clientID: String
    package let apiVersion: Int16
    package let correlationID: Int32
    package let budget: MemoryBudget

    package var limits: MessageLimits { budget.messages }
}
