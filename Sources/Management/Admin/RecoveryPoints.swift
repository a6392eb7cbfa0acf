import Platform

/// A recovery point in the object store.
package struct RecoveryPointSummary: Sendable, Equatable {
    package var id: String
    /// When the point's cut began, in milliseconds since 1970.
    package var time: Int64
    package var topics: Int
    /// The number of topics whose records the point contains.
    package var tieredTopics: Int
    package var byteCount: Int
    /// The topics that are not among the `tieredTopics`.
    package var omittedTopics: [String] = []

    package init(id: String, time: Int64, topics: Int, tieredTopics: Int, byteCount: Int) {
        self.id = id
        self.time = time
        self.topics = topics
        self.tieredTopics = tieredTopics
        self.byteCount = byteCount
    }

    /// The JSON form, which names the omitted topics that the caller may describe, if there are
    /// any.
    func json(for caller: AdminCaller?) -> JSONValue {
        var members: [(name: String, value: JSONValue)] = [
            ("id", .string(id)), ("time_ms", .integer(time)), ("topics", .integer(topics)),
            ("tiered_topics", .integer(tieredTopics)), ("bytes", .integer(byteCount)),
        ]
        let names = omittedTopics.filter { caller?.mayDescribe(topic: $0) ?? false }
        if !names.isEmpty { members.append(("omitted_topics", .array(names.map { .string($0) }))) }
        return .object(members)
    }
}

/// The outcome of a request for a recovery point.
package enum RecoveryPointOutcome: Sendable, Equatable {
    case written(RecoveryPointSummary)
    case noStore
    case failed(reason: String)

    /// How long a node waits for the point.
    package static let timeout = Nanoseconds.seconds(60)

    func response(to caller: AdminCaller) -> AdminResponse {
        switch self {
        case .written(let point): .json(point.json(for: caller))
        case .noStore: ConsoleError.noStore.response
        case .failed(let reason): .error(503, reason)
        }
    }
}

/// The recovery points that are kept.
package enum RecoveryPointListing: Sendable, Equatable {
    /// Newest first, and an error per point that cannot be read.
    case listed([RecoveryPointSummary], unreadable: [String])
    case noStore
    case failed(reason: String)

    func response(to caller: AdminCaller) -> AdminResponse {
        do { return .json(try json(for: caller)) } catch { return error.response }
    }

    /// The JSON form, without the names of topics.
    package func json() throws(ConsoleError) -> JSONValue { try json(for: nil) }

    private func json(for caller: AdminCaller?) throws(ConsoleError) -> JSONValue {
        switch self {
        case .listed(let points, let unreadable):
            .object([
                "recovery_points": .array(points.map { $0.json(for: caller) }),
                "unreadable": .array(unreadable.map { .string($0) }),
            ])
        case .noStore: throw .noStore
        case .failed(let reason): throw ConsoleError(503, reason)
        }
    }
}

extension ConsoleError {
    static var noStore: ConsoleError {
        ConsoleError(409, "this node has no object store; set object.store.url on every node")
    }
}
