import Arguments

/// Where to begin in a partition, in the words of kcat, rpk and Kafka's tools.
enum StartOffset: Equatable {
    case beginning
    case at(Int64)
    case beforeEnd(Int64)

    static let kind = ValueKind<Self>(
        "N",
        expected: "an offset, beginning, end, or -N for the last N",
        completion: .words(["beginning", "end"])
    ) { text in
        switch text.lowercased() {
        case "beginning", "start", "earliest", "oldest": .beginning
        case "end", "latest", "newest": .beforeEnd(0)
        default: Int64(text).map { $0 < 0 ? .beforeEnd(Int64(clamping: $0.magnitude)) : .at($0) }
        }
    }
}
