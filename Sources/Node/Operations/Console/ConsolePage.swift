import Admin
import KafkaMessages
import KafkaProtocol
import Platform

/// The part of a list that a request asks for.
struct ConsolePage: Sendable {
    private enum Order: String, CaseIterable { case asc, desc }

    private let search: String
    private let skip: Int
    private let limit: Int
    private let order: Order

    init(_ parameters: ConsoleParameters) throws(ConsoleError) {
        search = try parameters.text("search", default: "", maxBytes: 256).lowercased()
        skip = try parameters.integer("skip", in: 0...Int(Int32.max), default: 0)
        limit = try parameters.integer("limit", in: 1...10_000, default: 100)
        order = try parameters.choice("order", default: .asc)
    }

    func matches(_ name: String) -> Bool {
        search.isEmpty || name.wireText.lowercased().utf8.firstRange(of: search.utf8) != nil
    }

    /// Items with equal keys keep their order.
    func select<Item>(_ items: [Item], sortedBy key: (Item) -> some Comparable) -> [Item] {
        let keyed = items.map { (key: key($0), item: $0) }
        let sorted = keyed.sorted { order == .asc ? $0.key < $1.key : $0.key > $1.key }
        return sorted.dropFirst(skip).prefix(limit).map(\.item)
    }
}

extension JSONValue {
    /// A protocol string, with U+FFFD for bytes that are not UTF-8.
    static func wire(_ text: String?) -> JSONValue { .optional(text?.wireText) }

    /// An offset as a string, which JavaScript does not round.
    static func offset(_ offset: Offset?) -> JSONValue { .optional(offset.map { "\($0)" }) }

    static func node(_ id: NodeID?) -> JSONValue { .optional(id?.rawValue) }

    static func nodes(_ ids: [NodeID]) -> JSONValue { .array(ids.map(node)) }

    static func integers(_ numbers: [Int32]) -> JSONValue { .array(numbers.map { .integer($0) }) }

    static func rounded(_ number: Double?) -> JSONValue {
        number.map(JSONValue.number) ?? .null
    }

    static func partitions(_ numbers: [Int32], of topic: String) -> JSONValue {
        .object(["topic": .wire(topic), "partitions": .integers(numbers.sorted())])
    }
}
