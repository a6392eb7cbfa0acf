/// One reason why a reader cannot read what a writer may write.
package struct Incompatibility: Sendable, Equatable, CustomStringConvertible {
    /// A name for programs, such as `READER_FIELD_MISSING_DEFAULT_VALUE`.
    package let rule: String
    /// The field, as in `/customer/address`; `/` is the whole.
    package let path: String
    package let reason: String

    package var description: String { "\(rule) at \(path): \(reason)" }
}

/// How JSON Schemas are compared.
///
/// The raw value is the name in the registry's API.
package enum CompatibilityPolicy: String, Sendable, CaseIterable {
    case strict = "STRICT"
    case lenient = "LENIENT"
}

/// Which earlier versions a new one must agree with.
///
/// The raw value is the name in the registry's API.
package enum CompatibilityLevel: String, Sendable, CaseIterable {
    case none = "NONE"
    case backward = "BACKWARD"
    case backwardTransitive = "BACKWARD_TRANSITIVE"
    case forward = "FORWARD"
    case forwardTransitive = "FORWARD_TRANSITIVE"
    case full = "FULL"
    case fullTransitive = "FULL_TRANSITIVE"

    package enum Direction: Sendable {
        /// The new schema reads what the earlier one wrote.
        case backward
        /// The earlier schema reads what the new one writes.
        case forward

        fileprivate func describe(_ incompatibility: Incompatibility) -> String {
            let (reader, writer) = self == .backward ? ("new", "old") : ("old", "new")
            return "\(incompatibility) (the \(reader) schema reads, the \(writer) one writes)"
        }
    }

    package struct Violation: Sendable, Equatable, CustomStringConvertible {
        /// The index of the earlier schema in the list that was checked.
        package let index: Int
        package let direction: Direction
        package let incompatibility: Incompatibility

        package var description: String { direction.describe(incompatibility) }
    }

    /// Whether all earlier versions count, or only the latest.
    package var isTransitive: Bool {
        [.backwardTransitive, .forwardTransitive, .fullTransitive].contains(self)
    }

    private var directions: [Direction] {
        switch self {
        case .none: []
        case .backward, .backwardTransitive: [.backward]
        case .forward, .forwardTransitive: [.forward]
        case .full, .fullTransitive: [.backward, .forward]
        }
    }

    /// The violations against the newest of `earlier` (oldest first) that `new` does not agree with.
    package func violations(
        of new: Schema,
        against earlier: [Schema],
        policy: CompatibilityPolicy = .strict,
        limits: SchemaLimits = .standard
    ) throws(SchemaError) -> [Violation] {
        for index in earlier.indices.suffix(isTransitive ? earlier.count : 1).reversed() {
            var found: [Violation] = []
            for direction in directions {
                let (reader, writer) =
                    direction == .backward ? (new, earlier[index]) : (earlier[index], new)
                found += try reader.incompatibilities(
                    reading: writer,
                    policy: policy,
                    limits: limits
                ).map {
                    Violation(index: index, direction: direction, incompatibility: $0)
                }
            }
            if !found.isEmpty { return found }
        }
        return []
    }

    /// The changes from `earlier` that are compatible at this level, but may give wrong values.
    package func risks(
        of new: Schema,
        against earlier: Schema,
        limits: SchemaLimits = .standard
    ) throws(SchemaError) -> [String] {
        var found: [String] = []
        for direction in directions {
            let (reader, writer) = direction == .backward ? (new, earlier) : (earlier, new)
            found += try reader.risks(reading: writer, limits: limits).map(direction.describe)
        }
        return found
    }
}
