# Erlang cookie and password: keep this file, keep it secret, keep it out of version control.
erlangCookie: "V38EKIfbZh0LJzKp4e8kbQMvtWhDbDz6"
password: "xRDtfIq1nk7c0HKwAf1W2ASfNLEQRkah"
