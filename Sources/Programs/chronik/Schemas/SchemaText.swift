import JSONParsing
import Platform
import Schemas

/// Schemas as lines for people, and the differences between two.
enum SchemaText {
    typealias Line = [UInt8]

    private static let contextLines = 3
    /// The shortest difference takes quadratic time; beyond this number, all lines are replaced.
    private static let maxComparedLines = 4_000

    /// JSON is indented.
    ///
    /// The lines are not escaped.
    static func lines(of schema: RegisteredSchema) -> [Line] {
        var text = Array(schema.text.utf8)
        if schema.type != .protobuf,
            let json = try? ExactJSON(parsing: text, maxDepth: SchemaLimits.standard.depth)
        {
            text = Array(indented(json, by: "").utf8)
        }
        if text.last == 0x0a { text.removeLast() }
        return text.split(separator: 0x0a, omittingEmptySubsequences: false).map {
            Array($0.last == 0x0d ? $0.dropLast() : $0)
        }
    }

    /// An object or array of scalars, such as most fields, stays on one line if it is short.
    private static func indented(_ json: ExactJSON, by indent: String) -> String {
        let items: [(label: String, value: ExactJSON)] =
            json.members?.map { (JSONText.quoted($0.name) + ": ", $0.value) }
            ?? json.arrayValue?.map { ("", $0) } ?? []
        guard !items.isEmpty else { return json.text }
        let (open, close) = json.members == nil ? ("[", "]") : ("{", "}")
        let inner = indent + "  "
        let texts = items.map { $0.label + indented($0.value, by: inner) }
        let isFlat = items.allSatisfy { $0.value.members == nil && $0.value.arrayValue == nil }
        if isFlat, texts.reduce(0, { $0 + $1.utf8.count + 2 }) <= 80 {
            return open + texts.joined(separator: ", ") + close
        }
        return "\(open)\n\(inner)\(texts.joined(separator: ",\n" + inner))\n\(indent)\(close)"
    }

    /// The hunks of a unified diff; none if the two are equal.
    static func difference(from old: [Line], to new: [Line]) -> [Line] {
        let marked = markedLines(from: old, to: new)
        var hunks: [Range<Int>] = []
        for index in marked.indices where marked[index].mark != " " {
            var start = max(0, index - contextLines)
            if let last = hunks.last, last.upperBound >= start {
                start = hunks.removeLast().lowerBound
            }
            hunks.append(start..<min(marked.count, index + contextLines + 1))
        }
        var (lines, done, oldLine, newLine): ([Line], Int, Int, Int) = ([], 0, 1, 1)
        for hunk in hunks {
            let removed = marked[hunk].count { $0.mark != "+" }
            let added = marked[hunk].count { $0.mark != "-" }
            oldLine += hunk.lowerBound - done
            newLine += hunk.lowerBound - done
            lines.append(Array("@@ -\(oldLine),\(removed) +\(newLine),\(added) @@".utf8))
            lines += marked[hunk].map { [UInt8(ascii: $0.mark)] + $0.line }
            (done, oldLine, newLine) = (hunk.upperBound, oldLine + removed, newLine + added)
        }
        return lines
    }

    private static func markedLines(
        from old: [Line],
        to new: [Line]
    ) -> [(mark: Unicode.Scalar, line: Line)] {
        let head = zip(old, new).prefix { $0 == $1 }.count
        let tail = zip(old[head...].reversed(), new[head...].reversed()).prefix { $0 == $1 }.count
        let (before, after) = (old[head...].dropLast(tail), new[head...].dropLast(tail))
        var (removed, added) = (Set(before.indices), Set(after.indices))
        if before.count + after.count <= maxComparedLines {
            (removed, added) = ([], [])
            for change in after.difference(from: before) {
                switch change {
                case .remove(let offset, _, _): removed.insert(head + offset)
                case .insert(let offset, _, _): added.insert(head + offset)
                }
            }
        }
        var marked: [(mark: Unicode.Scalar, line: Line)] = []
        var (left, right) = (0, 0)
        while left < old.count || right < new.count {
            let mark: Unicode.Scalar =
                removed.contains(left) ? "-" : added.contains(right) ? "+" : " "
            marked.append((mark, mark == "+" ? new[right] : old[left]))
            if mark != "+" { left += 1 }
            if mark != "-" { right += 1 }
        }
        return marked
    }
}
