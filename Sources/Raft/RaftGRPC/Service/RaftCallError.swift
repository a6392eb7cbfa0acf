import ProtobufWire
import RaftRuntime

/// The reason why a call of the `RaftService` failed.
package enum RaftCallError: Error, Equatable, Sendable {
    /// An error from the replica or the node.
    case raft(RaftError)
    case wrongCluster(theirs: String, ours: String)
    case wrongNode(asked: UInt64, this: UInt64)
    /// The caller's node id is not in the cluster, or is missing in a call that only nodes may
    /// make.
    case unknownNode(UInt64)
    /// The caller has the same id as the node that it calls.
    case duplicateNode(UInt64)
    /// The caller is an earlier incarnation of a node whose later incarnation has connected.
    case oldIncarnation(node: UInt64, theirs: UInt64, latest: UInt64)
    case unknownPartition(String)
    /// The partition was deleted and created again, so another group replicates it.
    case staleGroup(asked: UInt64, current: UInt64)
    case malformed(String)
    case tooLarge(String)
    case tooManyCalls(limit: UInt64)
    /// The replica ignored the request, as Raft often requires, or was too slow.
    case noResponse(String)
    case notSupported(String)
    /// The call's deadline has passed; the server may still be executing it.
    case deadlineExceeded
    case cancelled
    /// The peer is unreachable or the connection broke; the request may or may not have been
    /// executed.
    case unreachable(String)
    /// A status without a known meaning; never success.
    case status(code: Int32, text: String)
}

extension RaftCallError {
    /// Creates the error for a request that could not be decoded.
    init(_ error: ProtobufError) {
        if case .tooManyElements(let limit) = error {
            self = .tooLarge("more than \(limit) elements in one message")
        } else {
            self = .malformed("malformed message for this call: \(error)")
        }
    }
}

/// How a call ends in gRPC's terms.
struct CallStatus: Equatable, Sendable {
    var code: StatusCode
    var text: String
    var detail: ErrorDetail?
}

/// The status codes of gRPC, by their numbers on the wire.
enum StatusCode: Int32, Sendable, CaseIterable {
    case ok = 0
    case cancelled = 1
    case unknown = 2
    case invalidArgument = 3
    case deadlineExceeded = 4
    case notFound = 5
    case alreadyExists = 6
    case permissionDenied = 7
    case resourceExhausted = 8
    case failedPrecondition = 9
    case aborted = 10
    case outOfRange = 11
    case unimplemented = 12
    case `internal` = 13
    case unavailable = 14
    case dataLoss = 15
    case unauthenticated = 16
}
