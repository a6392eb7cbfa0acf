import Patterns

/// The replacement of a mapping rule, with the meaning that Java's `replaceAll` gives it in Kafka.
struct Replacement: Sendable {
    private enum Part {
        case byte(UInt8)
        case group(Int)
    }

    private var parts: [Part] = []

    /// `$n` is a group, and a backslash makes the next character literal.
    ///
    /// A number beyond the groups is an error if `isStrict`, and otherwise literal text.
    init(_ text: ArraySlice<UInt8>, groups: Int, isStrict: Bool = false) throws(InvalidMappingRule)
    {
        var rest = text
        while let byte = rest.popFirst() {
            switch byte {
            case UInt8(ascii: "\\"): parts.append(.byte(rest.popFirst() ?? byte))
            case UInt8(ascii: "$"):
                parts.append(try Self.takeReference(from: &rest, groups, isStrict))
            default: parts.append(.byte(byte))
            }
        }
    }

    /// Takes as many digits as still name a group.
    private static func takeReference(
        from rest: inout ArraySlice<UInt8>,
        _ groups: Int,
        _ isStrict: Bool
    ) throws(InvalidMappingRule) -> Part {
        guard var number = digit(rest.first) else {
            throw InvalidMappingRule("expected a group's number after $; write \\$ for the sign")
        }
        guard number <= groups else {
            if groups > 0, !isStrict { return .byte(UInt8(ascii: "$")) }
            let count = groups == 0 ? "none" : "fewer"
            throw InvalidMappingRule("the replacement names a group, and the pattern has \(count)")
        }
        rest.removeFirst()
        while let next = digit(rest.first), number * 10 + next <= groups {
            number = number * 10 + next
            rest.removeFirst()
        }
        return .group(number)
    }

    private static func digit(_ byte: UInt8?) -> Int? {
        byte.flatMap { (0x30...0x39).contains($0) ? Int($0 - 0x30) : nil }
    }

    /// Replaces up to `limit` matches, of which an empty one after a match counts: `.*` matches twice.
    func replacing(_ pattern: Pattern, in subject: String, limit: Int = .max) -> String {
        let bytes = Array(subject.utf8)
        var result: [UInt8] = []
        var (copied, position, count) = (0, 0, 0)
        while count < limit, position <= bytes.count,
            let ranges = pattern.firstMatch(in: subject, from: position)
        {
            count += 1
            result += bytes[copied..<ranges[0].lowerBound]
            for part in parts {
                switch part {
                case .byte(let byte): result.append(byte)
                case .group(let number): result += bytes[ranges[number]]
                }
            }
            copied = ranges[0].upperBound
            position = ranges[0].isEmpty ? copied + 1 : copied
            while position < bytes.count, UTF8.isContinuation(bytes[position]) { position += 1 }
        }
        return String(decoding: result + bytes[copied...], as: UTF8.self)
    }
}
