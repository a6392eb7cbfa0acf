import Bytes
import KafkaProtocol
import KafkaWire
import Platform

extension LinkRecord: BinaryCodable {
    package static let layout = Layout<Self>(cases: [
        Case(1, Self.link) { if case .link(let link) = $0 { link } else { nil } },
        Case(2, Self.removeLink) { if case .removeLink(let id) = $0 { id } else { nil } },
        Case(3, Self.mirror) {
            if case .mirror(let id, let mirror) = $0 { (id, mirror) } else { nil }
        },
        released(4, .constant(.unknown)) { $0 == .unknown },
        Case(5, Self.moveAside) { if case .moveAside(let id) = $0 { id } else { nil } },
        Case(6, Self.producerIDFloor) { if case .producerIDFloor(let id) = $0 { id } else { nil } },
        Case(7, Self.copied) { if case .copied(let id, let rule) = $0 { (id, rule) } else { nil } },
        Case(12, Self.sourceBrokers) {
            if case .sourceBrokers(let id, let brokers) = $0 { (id, brokers) } else { nil }
        },
        released(20, .constant(.failedOver)) { $0 == .failedOver },
        released(21, Int64.layout.map(TopicRelease.promoted) { $0.offsets ?? 0 }) {
            $0.offsets != nil
        },
        Case(22, Self.reclaimed) {
            if case .reclaimed(let id, let topic) = $0 { (id, topic) } else { nil }
        },
        Case(23, Self.terms) {
            if case .terms(let id, let terms) = $0 { (id, terms) } else { nil }
        },
    ])

    /// Each kind of release has a tag of its own.
    private static func released(
        _ tag: UInt8,
        _ release: Layout<TopicRelease>,
        where condition: @escaping @Sendable (TopicRelease) -> Bool
    ) -> Case<Self> {
        Case(tag, Self.released, as: .standard, .standard, release) {
            guard case .released(let id, let topic, let how) = $0, condition(how) else {
                return nil
            }
            return (id, topic, how)
        }
    }
}

extension TopicRelease {
    fileprivate var offsets: Int64? {
        if case .promoted(let offsets) = self { offsets } else { nil }
    }
}

extension LinkCommand: BinaryCodable {
    package static let layout = Layout<Self>(cases: [
        Case(1, Self.create) { if case .create(let link) = $0 { link } else { nil } },
        Case(2, Self.replace) {
            if case .replace(let old, let new) = $0 { (old, new) } else { nil }
        },
        Case(3, Self.delete) { if case .delete(let id) = $0 { id } else { nil } },
        Case(4, Self.addTopics) {
            if case .addTopics(let id, let new) = $0 { (id, new) } else { nil }
        },
        Case(5, Self.addPartitions) {
            if case .addPartitions(let growths) = $0 { growths } else { nil }
        },
        Case(6, Self.rejoin) {
            if case .rejoin(let id, let topics) = $0 { (id, topics) } else { nil }
        },
        Case(7, Self.transition) { if case .transition(let steps) = $0 { steps } else { nil } },
        Case(8, Self.fail, as: .standard, TopicFailure.uncodedLayout) {
            if case .fail(let id, let failure) = $0, !failure.isCoded { (id, failure) } else { nil }
        },
        Case(9, Self.raiseProducerIDs) {
            if case .raiseProducerIDs(let id) = $0 { id } else { nil }
        },
        Case(10, Self.followRules) {
            if case .followRules(let id, let rules) = $0 { (id, rules) } else { nil }
        },
        Case(11, Self.adoptRules) {
            if case .adoptRules(let id, let rules) = $0 { (id, rules) } else { nil }
        },
        Case(15, Self.rememberBrokers) {
            if case .rememberBrokers(let link, let brokers) = $0 { (link, brokers) } else { nil }
        },
        Case(20, Self.promotion) {
            if case .promotion(let id, let terms, let steps) = $0 {
                (id, terms, steps)
            } else {
                nil
            }
        },
        Case(21, Self.reclaim) {
            if case .reclaim(let id, let topics) = $0 { (id, topics) } else { nil }
        },
        Case(22, Self.fail, as: .standard, TopicFailure.codedLayout) {
            if case .fail(let id, let failure) = $0 { (id, failure) } else { nil }
        },
    ])
}

extension LinkCommand.NewMirror: BinaryCodable {
    package static let layout = Layout(
        Self.init,
        \.topic,
        \.sourceTopicID,
        \.sourceEpoch,
        \.replacing
    )
}

extension LinkCommand.Rejoin: BinaryCodable {
    package static let layout = Layout(
        Self.init,
        \.topicID,
        \.sourceTopicID,
        \.offsets,
        \.promotedAt,
        \.mayMoveAside
    )
}

extension LinkCommand.Transition: BinaryCodable {
    package static let layout = Layout(Self.init, \.topicID, \.from, \.to)
}

extension ClusterLink: BinaryCodable {
    package static let layout = Layout(Self.init, \.id, \.name, \.sourceClusterID, \.bootstrap)
        .then(\.credentials)
        .then(\.topics)
        .then(\.groups)
        .then(\.extras, as: .set(sortedBy: \.rawValue))
        .then(\.bytesPerSecond, as: Int64.layout.orMinusOne)
        .then(\.startTime, as: Int64.layout.orMinusOne)
        .then(\.stateAndRetention, as: Layout(cases: State.allCases.flatMap(cases(of:))))

    private var stateAndRetention: (State, Milliseconds?) {
        get { (state, retention) }
        set { (state, retention) = newValue }
    }

    /// The highest bit of the state's byte is set if a retention follows.
    private static func cases(of state: State) -> [Case<(State, Milliseconds?)>] {
        let retention: Layout<(State, Milliseconds?)> = Milliseconds.layout.map(
            { (state, $0) },
            encoding: { $0.1 ?? 0 }
        )
        return [
            Case(state.rawValue, .constant((state, nil))) { $0.0 == state && $0.1 == nil },
            Case(state.rawValue | 0x80, retention) { $0.0 == state && $0.1 != nil },
        ]
    }
}

extension NameFilter: BinaryCodable {
    package static let layout = Layout(Self.init, \.include, \.exclude)
}

extension TopicMirror: BinaryCodable {
    package static let layout = Layout(Self.init, \.linkID, \.sourceTopicID, \.wasPrimary, \.state)
}

extension TopicMirror.State: BinaryCodable {
    package static let layout = Layout<Self>(cases: [
        Case(1, .mirroring),
        Case(2, .paused),
        Case(3, Self.failed, as: TopicFailure.uncodedLayout) {
            if case .failed(let failure) = $0, !failure.isCoded { failure } else { nil }
        },
        Case(4, Self.rejoining) {
            if case .rejoining(let offsets, let time, let mayMove) = $0 {
                (offsets, time, mayMove)
            } else {
                nil
            }
        },
        Case(5, Self.promoting) { if case .promoting(let step) = $0 { step } else { nil } },
        Case(6, Self.promoted) {
            if case .promoted(let result) = $0, result.missing == 0 { result } else { nil }
        },
        Case(7, Self.promoted, as: PromotionResult.layoutWithMissing) {
            if case .promoted(let result) = $0 { result } else { nil }
        },
        Case(8, Self.failed, as: TopicFailure.codedLayout) {
            if case .failed(let failure) = $0 { failure } else { nil }
        },
    ])
}

extension TopicFailure {
    fileprivate static let uncodedLayout: Layout<Self> = String.layout.map(
        { Self(uncoded: $0) },
        encoding: { $0.reason }
    )
    fileprivate static let codedLayout = Layout<Self>(
        { Self($0, $1, hasRemedy: $2) },
        \.cause,
        \.reason,
        \.hasRemedy
    )
}

extension Promotion: BinaryCodable {
    package static let layout = Layout(Self.init, \.startedAt, \.isForced).then(\.step)
}

extension PromotionResult: BinaryCodable {
    package static let layout = Layout(Self.init, \.time, \.isForced, \.partitions, \.aborted)
        .then(\.abortedCount)
    fileprivate static let layoutWithMissing = layout.then(\.missing, as: .standard.nonNegative)
}

extension PromotionResult.Partition: BinaryCodable {
    /// Release 0.3.0 reads every negative end as unknown, so those values hold the last seen end.
    package static let layout = Layout<Self>(
        { Self(offset: $0, sourceEnd: Offset($1), lastSeenEnd: Offset(-2 - min($1, -1))) },
        \.offset,
        \.storedEnd
    )

    private var storedEnd: Int64 { sourceEnd >= 0 ? sourceEnd.rawValue : -2 - lastSeenEnd.rawValue }
}

extension PromotionResult.AbortedTransaction: BinaryCodable {
    package static let layout = Layout(Self.init, \.partition, \.producerID, \.firstOffset)
}
