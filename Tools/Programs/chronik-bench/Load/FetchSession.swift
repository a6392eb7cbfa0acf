import KafkaMessages
import KafkaProtocol

/// A consumer's side of an incremental fetch session (KIP-227).
///
/// The first request names every partition. Once the broker has granted a session, a request names
/// only those whose offset has changed, and those to forget.
struct FetchSession {
    private var id: Int32 = 0
    private var epoch: Int32 = 0
    /// The changes that the broker has yet to learn, by the consumer's own partition numbers.
    var changed: [Int] = []
    var forgotten: [Int] = []

    var isOpen: Bool { id != 0 }

    /// Whether the broker has lost the session, so that the next request must open a new one.
    static func isLost(_ errorCode: Int16) -> Bool {
        errorCode == ErrorCode.fetchSessionIdNotFound.rawValue
            || errorCode == ErrorCode.invalidFetchSessionEpoch.rawValue
    }

    /// Makes the request the next of this session, or makes it ask for a new session.
    func stamp(_ request: inout FetchRequest) {
        (request.sessionId, request.sessionEpoch) = (id, epoch)
    }

    mutating func advance(by response: FetchResponse) {
        id = response.errorCode == 0 ? response.sessionId : 0
        epoch = isOpen ? epoch % .max + 1 : 0
    }
}
