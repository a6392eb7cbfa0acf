import KafkaProtocol

/// What one cluster holds besides records, in the terms in which a cut-over reports differences.
package struct CarriedState: Sendable, Equatable {
    /// One value, and the id of the difference that must cover it.
    package struct Item: Sendable, Hashable {
        package let id: String
        package let aspect: String

        package init(_ id: String, _ aspect: String) {
            self.id = id
            self.aspect = aspect
        }
    }

    /// The case says in which direction a difference does harm.
    package enum Value: Sendable, Equatable {
        /// A higher one on the target skips records.
        case position(Int64)
        /// Any other value on the target does harm, and so does none.
        case essential(String)
        /// It does harm if only the target has it.
        case grant
        /// No difference does harm.
        case setting(String)
    }

    package var values: [Item: Value] = [:]

    package init() {}

    /// After a planned cut-over each difference was `listed`, and a harmful one also `accepted`.
    package func check(
        carriedTo target: CarriedState,
        listed: Set<String>,
        accepted: Set<String>
    ) -> [HistoryViolation] {
        differences(from: target).compactMap { item, isHarmful in
            if accepted.contains(item.id) || !isHarmful && listed.contains(item.id) { return nil }
            return violation(item, target, listed.contains(item.id) ? "accepted" : "reported")
        }
    }

    /// After a failover that could read its source, no group is ahead unless that was `listed`.
    package func checkSkips(in target: CarriedState, listed: Set<String>) -> [HistoryViolation] {
        differences(from: target).compactMap { item, isHarmful in
            guard case .position = values[item], isHarmful, !listed.contains(item.id) else {
                return nil
            }
            return violation(item, target, "reported")
        }
    }

    private func differences(from target: CarriedState) -> [(item: Item, isHarmful: Bool)] {
        Set(values.keys).union(target.values.keys).filter { values[$0] != target.values[$0] }
            .sorted { ($0.id, $0.aspect) < ($1.id, $1.aspect) }
            .map { ($0, Self.isHarmful(values[$0], target.values[$0])) }
    }

    private static func isHarmful(_ source: Value?, _ target: Value?) -> Bool {
        switch (source, target) {
        case (.position(let theirs), .position(let ours)): ours > theirs
        // A group without a position may begin at the end.
        case (.position, _), (_, .position), (.essential, _), (nil, .grant): true
        default: false
        }
    }

    private func violation(_ item: Item, _ target: Self, _ omission: String) -> HistoryViolation {
        let (theirs, ours) = (values[item], target.values[item])
        return HistoryViolation(
            .differenceNotReported,
            "\(item.id) was not \(omission): \(item.aspect) is \(theirs.map { "\($0)" } ?? "absent")"
                + " on the source, and \(ours.map { "\($0)" } ?? "absent") on the target"
        )
    }
}
