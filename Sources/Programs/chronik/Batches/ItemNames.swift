import Arguments
import KafkaClient
import KafkaMessages
import KafkaProtocol

extension ValueKind where Value == String {
    /// A name in the form of the strings in responses, so that the two can be compared.
    static func wireName(_ placeholder: String) -> Self {
        Self(placeholder, expected: "a name") { $0.isEmpty ? nil : String(wireBytes: $0.utf8) }
    }
}

extension Cell {
    /// A string of the protocol.
    static func name(_ name: String?) -> Cell { .text(name?.wireText) }

    /// A number that the protocol sets to -1 for "none".
    static func known(_ number: (some SignedInteger)?) -> Cell {
        .integer(number.flatMap { $0 < 0 ? nil : $0 })
    }

    /// A time that the protocol sets to -1 for "none".
    static func moment(_ milliseconds: Int64) -> Cell {
        .time(milliseconds: milliseconds < 0 ? nil : milliseconds)
    }

    /// `orders:0,1 payments:2` for people, an array of objects for programs.
    static func partitions(_ partitions: [TopicPartition]) -> Cell {
        let rows = partitions.sorted().byTopic.map { topic -> [Cell] in
            [.name(topic.name), .list(topic.indexes.map(Cell.integer))]
        }
        let words = rows.map { "\($0[0].text):\($0[1].text)" }
        return Cell(
            text: words.isEmpty ? "-" : words.joined(separator: " "),
            json: Table(["topic", "partitions"], rows: rows).json
        )
    }
}

extension Sequence where Element: Hashable {
    /// Without repeats, in the same order.
    var distinct: [Element] {
        var seen: Set<Element> = []
        return filter { seen.insert($0).inserted }
    }
}

extension ParsedArguments {
    /// Fails unless exactly one of the parameters is given.
    func requireOne(of parameters: [any Parameter]) throws(CommandError) {
        guard parameters.count(where: { contains($0) }) != 1 else { return }
        let names = parameters.map(\.spec.name).joined(separator: ", ")
        throw .usage("\(command.joined(separator: " ")) needs exactly one of \(names)")
    }
}
