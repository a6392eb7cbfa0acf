import Bytes

/// What the operator has agreed to for a planned promotion; it needs ``FeatureLevel/level4``.
///
/// It is stored once for the link, since each of the promotion's topics would repeat it.
package struct PromotionTerms: Sendable, Equatable {
    /// How many promotions of a link are remembered.
    static let maxKept = 32
    package static let maxAccepted = 2_000
    static let maxReasons = 20

    /// That of its ``Promotion``.
    package let startedAt: Int64
    /// Whether it was asked for the link, so that a topic which it lacks is a difference.
    package let isWholeLink: Bool
    /// The ids of differences.
    package let accepted: [String]
    /// Empty unless the last step has cancelled the promotion.
    package private(set) var cancelledBy: [Difference] = []

    package init(startedAt: Int64, isWholeLink: Bool, accepted: [String]) {
        self.startedAt = startedAt
        self.isWholeLink = isWholeLink
        self.accepted = accepted
    }

    package func cancelled(by differences: [Difference]) -> Self {
        var terms = self
        terms.cancelledBy = Array(differences.prefix(Self.maxReasons))
        return terms
    }
}

extension Difference {
    /// Whether a planned cut-over cannot pass it now.
    ///
    /// Only a decision is accepted: an id must not also excuse records that are still on their way.
    package func blocks(accepting ids: Set<String>) -> Bool {
        stops && !(resolution == .decision && ids.contains(id))
    }
}

// Layout: started i64 | whole flag | list of texts | list of differences, each its six properties as texts.
extension PromotionTerms {
    func write(to writer: inout ByteWriter) {
        writer.write(startedAt)
        writer.write(flag: isWholeLink)
        writer.write(list: accepted) { $0.write(text: $1) }
        writer.write(list: cancelledBy) { writer, one in
            let (kind, effect) = (one.kind.rawValue, one.effect.rawValue)
            for text in [kind, one.name, effect, one.resolution.rawValue, one.detail, one.remedy] {
                writer.write(text: text)
            }
        }
    }

    init(from reader: inout ByteReader) throws(MalformedBytes) {
        self.init(
            startedAt: try reader.read(),
            isWholeLink: try reader.readFlag(),
            accepted: try reader.readTexts()
        )
        cancelledBy = try reader.readList(elementBytes: 12) { (reader) throws(MalformedBytes) in
            Difference(
                try reader.readWord(),
                try reader.readText(),
                try reader.readWord(),
                try reader.readWord(),
                try reader.readText(),
                remedy: try reader.readText()
            )
        }
    }
}

extension ByteReader {
    fileprivate mutating func readWord<Word: RawRepresentable<String>>() throws(MalformedBytes)
        -> Word
    {
        guard let word = Word(rawValue: try readText()) else { throw .unsupportedVersion(0) }
        return word
    }
}
