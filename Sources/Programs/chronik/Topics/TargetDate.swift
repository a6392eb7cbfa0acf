import KafkaProtocol
import Platform

extension OffsetTarget {
    /// The sentence that a plan appends to its summary, so that a mistaken time is noticed.
    var dateSentence: String {
        guard case .time(let time) = self else { return "" }
        return " The given time is \(UTCText.iso8601(milliseconds: time))."
    }

}
