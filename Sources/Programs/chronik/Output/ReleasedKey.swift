/// Keys of the admin port's JSON and of the command's output that keep their released name.
enum ReleasedKey {
    static let error = "problem"
    static let errors = "problems"
}
