import KafkaProtocol

extension TopicPartition {
    /// Parses the name of a partition's directory, `<topic>-<partition>`.
    package init?(directory name: String) {
        guard let dash = name.lastIndex(of: "-"), dash != name.startIndex,
            let number = Int32(name[name.index(after: dash)...]), number >= 0,
            "\(name[..<dash])-\(number)" == name
        else { return nil }
        self.init(topic: String(name[..<dash]), partition: number)
    }
}
