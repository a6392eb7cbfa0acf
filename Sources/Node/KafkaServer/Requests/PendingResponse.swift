import Bytes
import KafkaMessages
import Platform

/// A response's slot in its connection's order, from the request's arrival until its outcome is
/// known.
package final class PendingResponse: @unchecked Sendable {
    // Unchecked: the connection's loop changes it, as ``Connection/ended(_:)`` checks. The console
    // reads its outcome on another thread, once it has ended.
    /// Whether all earlier requests of the connection have ended.
    package enum Turn {
        case first
        case later
        /// The request ends once all earlier requests have ended.
        case awaited(by: any WaitingRequest)
    }

    /// The memory that is charged for the request.
    var requestBytes: Int
    /// The number of list elements that were decoded.
    var elements = 0
    /// False for a produce that waited for space in the WAL and found none.
    package var isAdmitted = true
    /// `nil` unless a quota applies to the request.
    package var usage: RequestUsage?
    /// The connection's cache; `nil` during a login.
    package var cache: ConnectionCache?
    package var turn = Turn.first
    /// The rack that a fetch names; empty if the request names none.
    package var clientRack = ""
    /// Known once the header is read.
    var origin: RequestSummary?
    /// The bytes of fetched records in the response, which are already charged to the budget.
    package private(set) var recordBytes = 0
    /// The record bytes and partition headers that encoding will copy, so that the frame need not
    /// grow.
    package private(set) var copiedBytes = 0
    private(set) var arrived: MonotonicTime
    /// The histogram that records the request's latency.
    var latency: LatencyHistogram?
    /// Set before a request with errors ends, and taken when they are counted.
    package var errors: ResponseErrors?
    package private(set) var outcome: RequestOutcome?
    /// `nil` once the request has ended.
    private var owner: (any ResponseOwner)?

    package init(requestBytes: Int, arrived: MonotonicTime, owner: any ResponseOwner) {
        self.requestBytes = requestBytes
        self.arrived = arrived
        self.owner = owner
    }

    /// Resets the object for the connection's next request; nothing else may refer to it.
    func reset(requestBytes: Int, arrived: MonotonicTime, owner: any ResponseOwner) {
        precondition(self.owner == nil, "the response of a request in progress is reused")
        self.requestBytes = requestBytes
        self.arrived = arrived
        self.owner = owner
        (elements, recordBytes, copiedBytes, isAdmitted, turn) = (0, 0, 0, true, .first)
        (usage, cache, origin, latency, outcome) = (nil, nil, nil, nil, nil)
        clientRack = ""
    }

    /// Counts one partition's records in the response.
    package func add(fetched records: ByteRope) {
        guard !records.isEmpty else { return }
        recordBytes += records.count
        let isCopied = records.count < ByteWriter.spliceThreshold
        copiedBytes += Self.partitionHeaderBytes + (isCopied ? records.count : 0)
    }

    private static let partitionHeaderBytes = 48

    package func end(_ outcome: RequestOutcome) {
        guard let owner = owner.take() else {
            preconditionFailure("a request gets a second response")
        }
        self.outcome = outcome
        owner.ended(self)
    }

    /// Releases the response's bytes, which the connection has queued.
    func releaseBytes() { outcome = .noResponse }

    /// Called when all earlier requests of the connection have ended.
    func becomeFirst() {
        let previous = turn
        turn = .first
        if case .awaited(let request) = previous { request.earlierRequestsEnded() }
    }

    /// Drops the response, and closes the connection instead.
    func withdraw(because reason: String) { outcome = .close(reason) }
}

/// A request whose response depends on those before it.
package protocol WaitingRequest: AnyObject {
    func earlierRequestsEnded()
}

/// The API, version and client id of a request, for log lines.
package struct RequestSummary: Sendable {
    let apiKey: Int16
    let version: Int16
    package let clientID: String

    package init(apiKey: Int16, version: Int16, clientID: String = "") {
        self.apiKey = apiKey
        self.version = version
        self.clientID = clientID
    }

    package var apiName: String { APIKey(rawValue: apiKey).map { "\($0)" } ?? "\(apiKey)" }

    /// Shortened, and quoted so that it cannot pass for other fields of the line.
    var quotedClientID: String {
        JSONText.quoted(String(decoding: clientID.wireBytes.prefix(200), as: UTF8.self))
    }
}

/// Sends the responses of a connection; it exists until all its requests have ended.
package protocol ResponseOwner: AnyObject, Sendable {
    /// Called once per response, on its loop, when the outcome is known.
    func ended(_ response: PendingResponse)
}

/// The outcome of a request.
package enum RequestOutcome: Sendable {
    case response(ByteRope)
    /// No response is sent: a produce with acks=0 succeeded.
    case noResponse
    /// The connection must be closed, for example after a failed produce with acks=0, as in Kafka.
    case close(String)
}
