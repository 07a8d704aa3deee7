variable "name" {
  description = "The name of the Auto Scaling group, and the prefix of all else."
  type        = string
  default     = "shoal"
}

variable "subnet_ids" {
  description = "Subnets of one VPC with a way out to the internet, best in three availability zones."
  type        = list(string)
}

variable "secret_arn" {
  description = "The secret in Secrets Manager whose text is the mesh's secret. The module never reads it."
  type        = string
}

variable "binary" {
  description = "The shoal binary in S3: the file shoal-VERSION-x86_64-linux of a release, with its sum from SHA256SUMS. Only new machines fetch it: upgrade the others with deploy/upgrade.sh."
  type        = object({ bucket = string, key = string, sha256 = string })
}

variable "peers" {
  description = "The number of members: the machines that keep the data."
  type        = number
  default     = 5
}

variable "on_demand_peers" {
  description = "If set, only so many members are on-demand instances, and the others are spot instances, whose data is lost if they are reclaimed together."
  type        = number
  default     = null
}

variable "instance_types" {
  description = "The more types, the fewer machines are reclaimed at once."
  type        = list(string)
  default     = ["m6i.xlarge", "m6a.xlarge", "m7i.xlarge", "m7a.xlarge"]
}

variable "disk_gib" {
  description = "The size of each machine's disk. It is deleted with the machine."
  type        = number
  default     = 200
}

variable "handover_seconds" {
  description = "How long a machine that the group removes is kept, to hand its data over."
  type        = number
  default     = 600
}

variable "guests" {
  description = "The number of spot machines that only compute. Any number of them may go at once."
  type        = number
  default     = 0
}

variable "guest_instance_types" {
  description = "The types of the guests. By default those of the members."
  type        = list(string)
  default     = null
}

variable "guest_disk_gib" {
  description = "The size of each guest's disk, for the system and for what does not fit into memory."
  type        = number
  default     = 100
}

variable "options" {
  description = "Further arguments of 'shoal up', for example [\"--allow-remote\", \"s3://lake\"]."
  type        = list(string)
  default     = []
}
