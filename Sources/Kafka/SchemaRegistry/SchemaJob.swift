/// Parsing or comparing that a decision needs.
///
/// It reads nothing of the registry's state, so it may run on any thread while that changes.
package struct SchemaJob: Sendable {
    /// Each kind has its own worker, so that a job waits only for others of its kind.
    package enum Kind: String, Sendable, CaseIterable {
        case smallParse = "parse"
        case largeParse = "parse-large"
        case smallComparison = "compare"
        case largeComparison = "compare-large"
    }

    /// A schema is small up to this size, with its references.
    package static let smallBytes = 64 << 10
    /// A comparison of small schemas is small up to this size of all its pairs.
    static let smallComparisonBytes = 2 << 20

    package let kind: Kind
    package let run: @Sendable () -> Void
}

/// The outcome of one attempt at a decision.
package enum RegistryStep<Value: Sendable>: Sendable {
    case done(Value)
    /// Run them one after the other, and decide again.
    case needs([SchemaJob])
}

/// The results of one request's jobs, each keyed by exactly the inputs that it depends on.
package final class SchemaFindings: @unchecked Sendable {
    // Unchecked: a request's decisions and jobs never run at the same time.

    struct Question: Hashable {
        let name: String
        let source: SchemaSource
    }

    var values: [Question: Result<any Sendable, RegistryError>] = [:]
    /// By the new schema with the level and the policy, and then by the earlier schema.
    var verdicts: [Question: [SchemaSource: Result<[String], RegistryError>]] = [:]
    /// See ``SchemaParser/bytesPerRequest``.
    var spentBytes = 0

    package init() {}
}
