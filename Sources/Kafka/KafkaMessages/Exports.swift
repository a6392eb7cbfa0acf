// The messages are two modules only so that a build can optimize those of the data path alone.
@_exported import RecordMessages
