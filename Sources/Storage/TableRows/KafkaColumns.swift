import Parquet

/// The columns that hold a record's own fields, with which every table begins.
enum KafkaColumns {
    static let fields: [ParquetField] = {
        let header: [ParquetField] = [
            ParquetField(id: 9, name: "key", .primitive(.string), isRequired: true),
            ParquetField(id: 10, name: "value", .primitive(.binary)),
        ]
        let element = ParquetField(id: 8, name: "element", .structure(header), isRequired: true)
        return [
            ParquetField(id: 1, name: "kafka_partition", .primitive(.int), isRequired: true),
            ParquetField(id: 2, name: "kafka_offset", .primitive(.long), isRequired: true),
            ParquetField(id: 3, name: "kafka_timestamp", .primitive(.timestamp(isUTC: true))),
            ParquetField(id: 4, name: "kafka_key", .primitive(.binary)),
            ParquetField(id: 5, name: "kafka_headers", .list(element: element)),
            ParquetField(id: 6, name: "kafka_value", .primitive(.binary)),
            ParquetField(id: 7, name: "kafka_error", .primitive(.string)),
        ]
    }()

    /// The positions of the leaf columns.
    static let partition = 0, offset = 1, timestamp = 2, key = 3, headerKey = 4, headerValue = 5
    static let value = 6, error = 7
    static let leafCount = 8
}
