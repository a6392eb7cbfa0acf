import Bytes
import Platform

/// State that an event, such as a cut-over or a restore, does not carry.
package struct Difference: Sendable, Hashable {
    /// The effect that applications would notice.
    package enum Effect: String, Sendable, BinaryCodable {
        /// Records, or other state that cannot be recreated, are lost.
        case loses
        /// Consumers skip records that they have not processed.
        case skips
        /// A principal gains access that was denied.
        case opens
        /// Consumers process records again.
        case repeats
        /// Anything else.
        case differs

        /// The effect as a sentence; `nil` if a difference's detail says all.
        package var warning: String? {
            switch self {
            case .loses: "This can lose data."
            case .skips: "Consumers can skip records."
            case .opens: "This can open access."
            case .repeats: "Consumers can get records again."
            case .differs: nil
            }
        }
    }

    /// How the difference is resolved.
    package enum Resolution: String, Sendable, BinaryCodable {
        /// It resolves itself as the link catches up, or once the source's producers have stopped.
        case waiting
        /// The operator removes or accepts it.
        case decision
        /// It cannot be accepted; unless it is removed, only a failover can proceed.
        case failover
    }

    /// The name of a difference that concerns all state of its kind.
    package static let wholeKind = "all"

    package let kind: StateKind
    /// The name of the topic, group, user or principal.
    package let name: String
    package let effect: Effect
    package let resolution: Resolution
    /// A clause that names its subject, so that it can stand alone.
    package let detail: String
    /// What the operator can do; may be empty.
    package let remedy: String
    /// Whether a share group waits for its outputs to be mirrored; neither stored nor sent.
    package var isHeldBack = false

    package init(
        _ kind: StateKind,
        _ name: String,
        _ effect: Effect,
        _ resolution: Resolution,
        _ detail: String,
        remedy: String = ""
    ) {
        self.kind = kind
        self.name = name
        self.effect = effect
        self.resolution = resolution
        self.detail = detail
        self.remedy = remedy
    }

    /// The id by which an operator accepts the difference.
    package var id: String { "\(kind.rawValue):\(name)" }

    /// Whether the difference blocks a planned cut-over unless it is accepted.
    package var stops: Bool { [.loses, .skips, .opens].contains(effect) }

    package var sentence: String { remedy.isEmpty ? detail : "\(detail); \(remedy)" }

    /// A clause about `name` with a capital and a period, for a person.
    ///
    /// A first word that is a name or a key keeps its spelling.
    package static func punctuated(_ clause: String, about name: String) -> String {
        let first = clause.prefix { $0 != " " && $0 != "," }
        let isWord =
            first != name.prefix { $0 != "/" }
            && first.allSatisfy { $0.isASCII && $0.isLowercase }
        return (isWord ? clause.prefix(1).uppercased() + String(clause.dropFirst()) : clause)
            + (clause.hasSuffix(".") ? "" : ".")
    }
}

extension Difference {
    package var json: JSONValue {
        .object([
            "id": .string(id), "kind": .string(kind.rawValue), "name": .string(name),
            "effect": .string(effect.rawValue), "resolution": .string(resolution.rawValue),
            "stops": .bool(stops), "detail": .string(detail), "remedy": .string(remedy),
        ])
    }

    /// `nil` if a field is missing, or has a value that this release does not know.
    package init?(json: JSONValue) {
        guard let kind = json["kind"]?.stringValue.flatMap(StateKind.init),
            let name = json["name"]?.stringValue,
            let effect = json["effect"]?.stringValue.flatMap(Effect.init),
            let resolution = json["resolution"]?.stringValue.flatMap(Resolution.init),
            let detail = json["detail"]?.stringValue, let remedy = json["remedy"]?.stringValue
        else { return nil }
        self.init(kind, name, effect, resolution, detail, remedy: remedy)
    }
}
