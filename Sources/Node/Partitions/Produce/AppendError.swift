import KafkaProtocol
import RaftRuntime

/// Why a batch was not appended.
package struct AppendError: Error {
    package let code: ErrorCode
    package let message: String?

    package init(_ code: ErrorCode, _ message: String? = nil) {
        self.code = code
        self.message = message
    }

    package init(proposing error: RaftError) {
        switch error {
        case .notLeader, .stopped, .unknownGroup: self.init(.notLeaderOrFollower)
        // Retriable, and accurate: the batch was not committed in time.
        case .overloaded, .outcomeUnknown, .timedOut: self.init(.requestTimedOut)
        case .tooLarge: self.init(.messageTooLarge)
        case .storageFailed, .logConflict, .snapshotFailed:
            self.init(.kafkaStorageError)
        case .rejected, .changePending, .logHasNoBase: self.init(.notLeaderOrFollower)
        }
    }

    var result: AppendResult { AppendResult(error: code, message: message) }
}
