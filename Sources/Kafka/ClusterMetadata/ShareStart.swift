import KafkaProtocol
import Platform

/// Where a share group starts in a partition.
package enum ShareStart: Sendable, Hashable {
    case latest
    case earliest
    case offset(Offset)
    /// At the first record that is at most this old.
    case duration(milliseconds: Milliseconds)

    /// Parses a value of `share.auto.offset.reset`.
    init?(offsetReset text: String) {
        let prefix = "by_duration:"
        switch text {
        case "latest": self = .latest
        case "earliest": self = .earliest
        default:
            guard text.hasPrefix(prefix),
                let milliseconds = Self.milliseconds(of: text.dropFirst(prefix.count).uppercased())
            else { return nil }
            self = .duration(milliseconds: milliseconds)
        }
    }

    /// Parses ISO 8601's `PnDTnHnMn.nS`, of which any part but one may be missing.
    private static func milliseconds(of duration: String) -> Milliseconds? {
        guard duration.hasPrefix("P"), duration != "P", !duration.hasSuffix("T") else { return nil }
        var rest = duration.dropFirst()
        var total: Milliseconds = 0
        func isDigit(_ character: Character) -> Bool { character.isASCII && character.isNumber }
        func take(_ unit: Character, _ milliseconds: Milliseconds) {
            let digits = rest.prefix(while: isDigit)
            var tail = rest.dropFirst(digits.count)
            var fraction = ""
            if unit == "S", tail.first == "." || tail.first == "," {
                fraction = String(tail.dropFirst().prefix(while: isDigit))
                tail = tail.dropFirst(1 + fraction.count)
            }
            // Ten digits of each unit cannot overflow the sum.
            guard tail.first == unit, digits.count <= 10, let count = Int64(digits) else { return }
            total += count * milliseconds + Milliseconds(Int64((fraction + "000").prefix(3)) ?? 0)
            rest = tail.dropFirst()
        }
        take("D", 86_400_000)
        if rest.first == "T" {
            rest = rest.dropFirst()
            take("H", 3_600_000)
            take("M", 60_000)
            take("S", 1_000)
        }
        return rest.isEmpty ? total : nil
    }
}
