import ClusterMetadata
import KafkaProtocol

extension MetadataResult {
    /// The error for a result other than the expected one.
    package var failure: MetadataError {
        switch self {
        case .refused(let outcome): MetadataError(outcome)
        case .outcomes(let outcomes):
            MetadataError(outcomes.first { $0.code != .none } ?? .init(.unknownServerError))
        case .topics(let topics):
            MetadataError(
                topics.map(\.outcome).first { $0.code != .none } ?? .init(.unknownServerError)
            )
        default:
            MetadataError(.unknownServerError, "the response does not match the request: \(self)")
        }
    }

    /// Throws unless every outcome is a success; for a command with one part.
    package func requireDone() throws(MetadataError) {
        if case .outcomes(let outcomes) = self, outcomes.allSatisfy({ $0.code == .none }) { return }
        throw failure
    }
}

extension MetadataError {
    package init(_ outcome: MetadataResult.Outcome) {
        self.init(outcome.code, outcome.message ?? "\(outcome.code)")
    }
}
